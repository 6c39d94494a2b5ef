// The page Tenants: their usage and their quotas.

import { NODE, operate } from "./api.js";
import {
  badge, bar, bytes, card, count, h, input, link, note, pager, table, toolbar,
} from "./view.js";

/** The tenants in a full response. */
const PAGE_SIZE = 100;
/** A hot tenant has this share of its partition, and this rate or this queue. */
const HOT = { busyShare: 0.75, requestsPerSecond: 50, queued: 16 };

export async function render({ from }) {
  const { tenants } = await operate("GetUsage", { after: from });
  const used = (field, format = count) => ({ [field]: value, quota: { [field]: limit } }) =>
    [format(value), limit > 0 && [h("small", {}, ` of ${format(limit)}`), bar(value / limit)]];
  return [
    toolbar(input("from", "Names after", "the busiest first")),
    card(null, table(tenants, {
      Tenant: tenant => [
        link(tenant.name, { page: "data", tenant: tenant.name }), " ",
        isHot(tenant, tenants) && badge("hot", "warn"),
      ],
      Partition: ({ partition }) => partition,
      Share: ({ busyShare }) => [`${count(100 * busyShare)} %`, bar(busyShare)],
      "Requests/s": used("requestsPerSecond"),
      Queued: ({ queued }) => count(queued),
      Rejected: ({ rejected }) => count(rejected),
      Stored: used("bytes", bytes),
      Keys: used("keys"),
      Subscriptions: used("subscriptions"),
    }, "There are no such tenants.")),
    note("The share is the tenant's part of the work of its partition in the last second."),
    from && pager(tenants[PAGE_SIZE - 1]?.name),
  ];
}

/** A tenant is hot only if it competes with another active tenant. */
function isHot({ name, partition, busyShare, requestsPerSecond, queued }, all) {
  return busyShare >= HOT.busyShare
    && (requestsPerSecond >= HOT.requestsPerSecond || queued >= HOT.queued)
    && all.some(it => it.name !== name && it.partition === partition && it.requestsPerSecond > 0);
}

/** Returns a problem for each hot tenant. */
export function hotTenants(all, program) {
  return all.filter(tenant => isHot(tenant, all)).map(({ name, ...use }) => ({
    title: `The tenant ${name} causes ${count(100 * use.busyShare)} % of the work of partition `
      + use.partition,
    advice: `It sends ${count(use.requestsPerSecond)} requests per second, and `
      + `${count(use.queued)} wait. If the other tenants are slow, set a quota:`,
    command: `${program} tenant quota ${name} --at ${NODE} --requests-per-second `
      + Math.ceil((use.requestsPerSecond + 1) / 2),
  }));
}
