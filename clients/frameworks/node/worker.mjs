import { fetchRoutes, withStages, work } from "./shared.mjs";

async function answer(request) {
  await work(request);
  return fetchRoutes[request.url.split("/").at(-1)](request);
}

export default { fetch: withStages(answer, () => "127.0.0.1") };
