-- "lua.ratelimit URL" checks the request with Weir and leaves the answer in txn.weir_* for haproxy.cfg.

local variables = {
  ["content-type"] = "txn.weir_type",
  ["ratelimit-policy"] = "txn.weir_policy",
  ["ratelimit"] = "txn.weir_state",
  ["retry-after"] = "txn.weir_retry",
  ["weir-detail"] = "txn.weir_detail",
}

-- The call must stay well within tune.bufsize and tune.http.maxhdr: an overflow looks like an outage.
local max_bytes, max_lines = 12000, 40
local max_trace_bytes = 512

-- This ends a call that "listen weir" never accepts. It must exceed that section's timeouts with their retries,
-- because the HTTP client repeats a call that times out.
local timeout_ms = 25000

-- named_headers returns the request headers that the URL's options name.
local function named_headers(url)
  local names, key_headers = {}, { "x-api-key", "authorization" }
  for option, name in url:lower():gmatch("([^/&=]+)=([^/&]+)") do
    if option == "keyheader" then
      key_headers = { name }
    elseif option:find("^header%.") or option:find("^costheader") then
      table.insert(names, name)
    end
  end
  return table.move(key_headers, 1, #key_headers, #names + 1, names)
end

-- lines returns every line of a header. HAProxy numbers them from 0.
local function lines(received, name)
  local header = received[name]
  return header and table.move(header, 0, #header, 1, {})
end

local function hyphenated(name)
  return (name:gsub("%W", "-"))
end

-- close_detours removes the headers with which a client could reach the app uncounted.
local function close_detours(txn, received, counted)
  -- After an upgrade to HTTP/2, further requests would pass through the tunnel.
  if table.concat(lines(received, "upgrade") or {}, ","):lower():find("h2c") then
    txn.http:req_del_header("upgrade")
  end

  -- PHP and others read X_Api_Key and X.Api.Key as X-Api-Key.
  local spelling = { ["x-forwarded-for"] = "x-forwarded-for" }
  for _, name in ipairs(counted) do
    spelling[hyphenated(name)] = name
  end
  for name in pairs(received) do
    if (spelling[hyphenated(name)] or name) ~= name or name:find("^weir[^%w-]") then
      txn.http:req_del_header(name)
    end
  end
end

local function describe(txn, url)
  local received = txn.http:req_get_headers()
  close_detours(txn, received, named_headers(url))
  local forwarded = lines(received, "x-forwarded-for") or {}
  table.insert(forwarded, txn.f:src())
  local headers = {
    ["x-forwarded-for"] = { table.concat(forwarded, ",") },
    ["x-forwarded-method"] = { txn.f:method() },
    -- Weir needs no query, but a # in it changes how Express reads the path.
    ["x-forwarded-uri"] = { txn.f:url():match("^[^?]*") .. (txn.f:url():find("%?.*#") and "?#" or "") },
  }
  for _, name in ipairs(named_headers(url)) do
    headers[name] = lines(received, name)
  end
  return headers
end

-- fault returns why the headers cannot be sent, or nil.
local function fault(headers)
  local bytes, count = 0, 0
  for name, values in pairs(headers) do
    for _, value in ipairs(values) do
      if value:find("[\0-\8\10-\31\127]") then
        return "header " .. name .. " contains a control character"
      end
      bytes, count = bytes + #name + #value, count + 1
    end
  end
  if bytes > max_bytes or count > max_lines then
    return "the path and headers are too large"
  end
end

-- add_trace puts the check into the request's trace. It leaves out a malformed header.
local function add_trace(headers, txn)
  for _, name in ipairs({ "traceparent", "tracestate" }) do
    local value = txn.f:req_fhdr(name)
    if value and #value <= max_trace_bytes and value:find("^[ -~]+$") then
      headers[name] = { value }
    end
  end
end

local function ask(txn, url)
  local headers = describe(txn, url)
  local detail = fault(headers)
  if not detail then
    add_trace(headers, txn)
    return core.httpclient():get({ url = url, dst = "abns@weir", headers = headers, timeout = timeout_ms })
  end
  return {
    status = 400,
    headers = { ["content-type"] = { [0] = "application/problem+json" } },
    body = '{"type":"/errors/invalid-request","title":"Invalid request","status":400,"detail":"' .. detail .. '","code":"INVALID_REQUEST"}',
  }
end

core.register_action("ratelimit", { "http-req" }, function(txn, url)
  local answer = ask(txn, url)
  txn:set_var("txn.weir_status", answer.status)
  txn:set_var("txn.weir_body", answer.body)
  for name, variable in pairs(variables) do
    if answer.headers and answer.headers[name] then txn:set_var(variable, answer.headers[name][0]) end
  end
end, 1)

local max_clients

-- "lua.crowded" is true when the clients of all frontends leave less than a tenth of maxconn for checks.
core.register_fetches("crowded", function(txn)
  max_clients = max_clients or 0.9 * core.get_info().Maxconn
  local clients = 0
  for name in pairs(core.frontends) do
    if name ~= "weir" then clients = clients + (txn.f:fe_conn(name) or 0) end
  end
  return clients > max_clients
end)
