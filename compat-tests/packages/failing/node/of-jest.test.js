require("./failing")({ afterAll, afterEach, beforeAll, describe, test });
