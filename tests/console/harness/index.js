// What the browser tests share. Run them with .ci/console.
export { manyTopics, MANY_TOPICS, startCluster, startNode } from "./cluster.js";
export { checkAccessibility, MARKUP, openPage, screenshots, signIn, waitForAllWell, waitForPage } from "./page.js";
export { eventually } from "./lifecycle.js";
