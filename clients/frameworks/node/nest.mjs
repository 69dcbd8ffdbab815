import { pipeline } from "node:stream";
import { Bind, Controller, Get, Module, NotFoundException, Req, Res, ServiceUnavailableException } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { address, authenticate, cookies, limit, plan, port, replay, stream, work } from "./shared.mjs";

const routes = {
  plain: (_, response) => response.set("Set-Cookie", cookies).send("done"),
  replayed: (_, response) => response.set(replay).send("done"),
  empty: (_, response) => response.sendStatus(204),
  moved: (_, response) => response.redirect(307, "/plain"),
  missing: () => Promise.reject(new NotFoundException()),
  unavailable: () => Promise.reject(new ServiceUnavailableException()),
  stream: (request, response) => pipeline(stream(request), response, () => {}),
  sized: (request, response) => pipeline(stream(request), response.set("Content-Length", "4"), () => {}),
};

class Answers {
  async answer(request, response) {
    await work(request);
    await routes[request.params.kind](request, response);
  }
}

class App {}

// Node.js has no syntax for decorators.
Reflect.decorate([Get(":kind"), Bind(Req(), Res())], Answers.prototype, "answer", { value: Answers.prototype.answer });
Controller()(Answers);
Module({ controllers: [Answers] })(App);

const app = await NestFactory.create(App);
app.use(limit(address), authenticate, limit(plan));
await app.listen(port, "127.0.0.1");
