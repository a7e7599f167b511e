// The one Chromium of a test file.
import assert from "node:assert/strict";
import { chromium } from "playwright-core";
import { DEADLINE_MS, defer } from "./lifecycle.js";

// This list replaces Playwright's, so it repeats the entries that matter here.
const DISABLED_FEATURES = [
  "AutofillServerCommunication",
  "DestroyProfileOnBrowserClose",
  "DialMediaRouteProvider",
  "HttpsUpgrades",
  "MediaRouter",
  "NetworkTimeServiceQuerying",
  "OptimizationHints",
  "PaintHolding",
  "Translate",
];

const FLAGS = [
  `--disable-features=${DISABLED_FEATURES}`,
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--no-pings",
  "--no-proxy-server",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-domain-reliability",
  "--disable-sync",
  "--blink-settings=spellCheckEnabledByDefault=false", // spell checking downloads a dictionary
  // Two services have no switch that turns them off, so they get addresses that are not on any network.
  "--component-updater=url-source=data:,",
  "--gaia-config-contents={\"urls\":{\"list_accounts_url\":{\"url\":\"data:,\"}}}",
  // Whatever the flags above miss fails inside the browser, without a DNS query or a connection.
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

let launched;

export function browser() {
  if (!launched) {
    const executablePath = process.env.NARAD_TEST_CHROMIUM;
    assert.ok(executablePath, "NARAD_TEST_CHROMIUM is not set: run the tests with .ci/console");
    launched = chromium.launch({ executablePath, args: FLAGS, timeout: DEADLINE_MS });
    defer(null, async () => (await launched).close());
  }
  return launched;
}
