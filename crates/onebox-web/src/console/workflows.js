// @ts-check
// The page Workflows: the runs of a tenant, and the journal of one run.

import { operate } from "./api.js";
import {
  action, badge, card, fields, h, input, link, note, pager, shown, table, tabs, terms, time,
  toolbar,
} from "./view.js";

/** @typedef {{ refusal: string, reason: string }} Outcome */
/**
 * @typedef {Outcome & { number: number, time: string, kind: string, name: string, tenant: string,
 *   step: number | null, data: object | null, isPending: boolean }} Entry
 */
/**
 * @typedef {Outcome & { run: string, workflow: string, state: keyof typeof TONES, caller: string,
 *   startedAt: string, problem: string, nextEntry: string, actions: (keyof typeof ACTIONS)[],
 *   response?: object, entries?: Entry[] }} Run
 */

const TONES = {
  running: "", compensating: "warn", parked: "bad", completed: "good", failed: "warn",
};
/** The consequence of each action that needs a confirmation. */
const ACTIONS = {
  retry: "",
  cancel: "will stop, and its compensations will run.",
  skip: "will give up its failed compensation. You must undo that step yourself.",
  abandon: "will end without its remaining compensations. You must undo its steps yourself.",
};

/** @param {string} word */
const capitalized = word => word[0].toUpperCase() + word.slice(1);
/** @param {Outcome} outcome */
const failure = ({ refusal, reason }) => refusal ? [shown(refusal), note(shown(reason))] : null;

/** @param {{ tenant?: string, state?: string, from?: string, run?: string }} parameters */
export async function render({ tenant, state = "", from, run }) {
  const found = run
    ? await operate("GetRun", { tenant, run })
    : await operate("ListRuns", { tenant, state, from });
  const states = Object.keys(TONES).map(name => [name, capitalized(name)]);
  return [
    toolbar(input("tenant", "Tenant", "default"), input("run", "Run", "id"),
      run ? link("All runs", { page: "workflows" })
        : tabs("state", state, [["", "All"], ...states])),
    run ? details(found, tenant) : list(found, tenant),
  ];
}

/**
 * @param {{ runs: Run[], next: string | null }} page
 * @param {string | undefined} tenant
 */
function list({ runs, next }, tenant) {
  /** @type {Record<string, (run: Run) => unknown>} */
  const columns = {
    Run: ({ run }) => link(run, { page: "workflows", run }),
    Workflow: ({ workflow }) => workflow,
    Started: ({ startedAt }) => time(startedAt),
    State: ({ state }) => badge(state, TONES[state]),
    Cause: run => run.problem ? shown(run.problem) : failure(run),
    "": run => buttons(run, tenant, run.actions.filter(name => ["retry", "cancel"].includes(name))),
  };
  const empty = next ? "None of the searched runs has this state." : "The tenant has no such runs.";
  return [card(null, table(runs, columns, empty)), pager(next)];
}

/**
 * @param {Run} run
 * @param {string | undefined} tenant
 */
function details(run, tenant) {
  /** @type {Record<string, (entry: Entry) => unknown>} */
  const columns = {
    Entry: ({ number }) => String(number),
    Time: entry => time(entry.time),
    Kind: ({ kind, step, isPending }) =>
      [kind, step !== null && ` of ${step}`, " ", isPending && badge("pending", "")],
    Name: entry => [shown(entry.name), entry.tenant && note("to ", shown(entry.tenant))],
    Data: entry => failure(entry) ?? fields(entry.data),
  };
  return [
    run.problem &&
      h("div.problem.bad", {}, h("h3", {}, "The run is parked"), note(shown(run.problem))),
    card(`${run.workflow} ${run.run}`, terms("facts", {
      State: badge(run.state, TONES[run.state]),
      Started: time(run.startedAt),
      ...(run.caller && { Caller: shown(run.caller) }),
      ...(run.response && { Response: fields(run.response) }),
      ...(run.refusal && { Refusal: failure(run) }),
    }), buttons(run, tenant, run.actions)),
    card("Journal", table(run.entries, columns, "")),
  ];
}

/**
 * @param {Run} run
 * @param {string | undefined} tenant
 * @param {Run["actions"]} names
 */
function buttons({ run, workflow, nextEntry }, tenant, names) {
  return names.length > 0 && toolbar(names.map(name => {
    const question = ACTIONS[name] && `Run ${run} of ${workflow} ${ACTIONS[name]}`;
    const decision = { tenant, action: name, run, nextEntry };
    return action(capitalized(name), { question, refusal: null, tone: null },
      () => operate("DecideRun", decision));
  }));
}
