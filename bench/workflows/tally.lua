-- The load of workflows.py, for one thread of wrk. Each request starts a workflow, and waits for its
-- result. Arguments: the path, in which %d is the number of the request; true for steps that are
-- calls; the seconds of the warm-up; the measured seconds.

local ACCOUNTS = 10000
local HEADERS = { ["Content-Type"] = "application/json", ["Prefer"] = "wait=60" }
local only_thread, path, by_calls, from, to
local sent = 0
-- `done` can read only the global variables of a thread.
completed, failure = 0, ""

function setup(thread)
  only_thread = thread
end

function init(arguments)
  path, by_calls = arguments[1], arguments[2]
  from = os.time() + 1 + tonumber(arguments[3])
  to = from + tonumber(arguments[4])
end

function request()
  sent = sent + 1
  local body = string.format('{"account":"a%d","byCalls":%s}', sent % ACCOUNTS, by_calls)
  return wrk.format("POST", string.format(path, sent), HEADERS, body)
end

function response(status, _, body)
  local value, now = tonumber(body:match('"value":"(%d+)"')) or 0, os.time()
  if status ~= 200 or not body:find('"done":true', 1, true) or value < 3 then
    failure = status .. " " .. body:gsub("%s", " ")
  elseif from <= now and now < to then
    completed = completed + 1
  end
end

function done(summary, latency)
  local errors = summary.errors
  local lost = errors.connect + errors.read + errors.write + errors.timeout
  local problem = lost > 0 and lost .. " errors of connections" or only_thread:get("failure")
  print(only_thread:get("completed"), latency:percentile(50), problem)
end
