require("./failing")({ afterAll, afterEach, beforeAll, beforeEach, describe, test });
