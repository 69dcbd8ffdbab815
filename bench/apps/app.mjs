// @ts-check
// The app of chaos/app-servers.sh. It adds each request's query to the file "runs".
import { appendFileSync } from "node:fs";
import { createServer } from "node:http";

const [host, port] = process.argv[2].split(":");

createServer((request, response) => {
  appendFileSync("runs", `${request.url?.split("?")[1]}\n`);
  request.resume().on("end", () => response.end("ok"));
}).listen(Number(port), host);
