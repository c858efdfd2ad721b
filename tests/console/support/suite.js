// Gives the tests of one file a cluster and a browser. They take turns in one tab, because a new one costs seconds of CPU.

import { after, before, test } from "node:test";
import { Tab, launch } from "./browser.js";
import { Cluster } from "./cluster.js";

/** Returns a function like `test`, whose body gets `(tab, cluster)`. */
export function suite(options, prepare) {
  let cluster, browser, tab;
  before(async () => {
    cluster = await Cluster.start(options);
    browser = await launch();
    tab = await Tab.open(browser, cluster.url());
    await prepare(cluster);
  });
  after(() => Promise.all([browser?.close(), cluster?.stop()]));
  return (name, body) =>
    test(name, async (context) => {
      tab.url = cluster.url();
      try {
        await body(tab, cluster);
      } catch (error) {
        context.diagnostic(`${tab.page.url()} showed:\n${await tab.page.locator("body").innerText()}`);
        throw error;
      } finally {
        await tab.finish();
      }
    });
}
