// Completes the two builds in dist/.

import { writeFileSync } from "node:fs";

// A package without a type is CommonJS.
writeFileSync("dist/cjs/package.json", "{}\n");

// Both builds share one set of types, since two declarations of a class with private members are
// incompatible. They are those of CommonJS, which either kind of module can import.
writeFileSync("dist/index.d.ts", 'export * from "./cjs/index.js";\n');
