// What the login may use, according to GET /whoami. The node checks each request itself.
import * as api from "./api.js";

/** @type {{tenant: ?string, topics: string[], routes: string[]}} */
let caller = {tenant: null, topics: [], routes: []};
let openPages = {};

/** @param {string} route as in the API's description, such as "GET /clients/{clientid}" */
export const may = (route) => caller.routes.includes(route);

/** @param {string} page */
export const mayOpen = (page) => Object.hasOwn(openPages, page);

/** The tenant that limits the login, or null. */
export const ownTenant = () => caller.tenant;
export const ownTopics = () => caller.topics;

// Behind a load balancer, nodes of two versions list different routes.
const essenceOf = ({role, tenant, topics}) => JSON.stringify([role, tenant, topics]);

/** False also if the node does not answer. */
export const havePermissionsChanged = () => api.get("/whoami").then(
  (now) => essenceOf(now) !== essenceOf(caller), (error) => error.code === "UNAUTHORIZED_TENANT");

/**
 * Reads the permissions, and returns those of the pages that the login may open.
 * @param {Record<string, {needs: string | string[]}>} pages
 */
export async function loadPermissions(pages) {
  caller = await api.get("/whoami");
  api.setRole(caller.role);
  openPages = Object.fromEntries(Object.entries(pages).filter(([, page]) => [page.needs].flat().some(may)));
  return openPages;
}
