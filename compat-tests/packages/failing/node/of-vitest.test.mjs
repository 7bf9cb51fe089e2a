import * as vitest from "vitest";
import declare from "./failing.js";

declare(vitest);
