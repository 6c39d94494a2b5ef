#!lua name=ledger
-- The transfers of services/ledger in Redis. Each row is one packed string, so that a transfer
-- needs only two commands. An account is: currency, may_be_negative, balance, held, lines.

local function transfer(id, payer, payee, amount, now)
  local pack, unpack = cmsgpack.pack, cmsgpack.unpack
  local rows = redis.call('MGET', id, payer, payee)
  if rows[1] then
    local from, to, earlier = unpack(rows[1])
    return from == payer and to == payee and earlier == amount
  end
  if payer == payee or amount < 1 or not rows[2] or not rows[3] then return false end
  local a_currency, a_negative, a_balance, a_held, a_lines = unpack(rows[2])
  local b_currency, b_negative, b_balance, b_held, b_lines = unpack(rows[3])
  a_balance, a_lines = a_balance - amount, a_lines + 1
  b_balance, b_lines = b_balance + amount, b_lines + 1
  if a_currency ~= b_currency or (a_balance < a_held and not a_negative) then return false end
  redis.call('MSET',
    id, pack(payer, payee, amount, now),
    payer, pack(a_currency, a_negative, a_balance, a_held, a_lines),
    payee, pack(b_currency, b_negative, b_balance, b_held, b_lines),
    pack(payer, a_lines), pack(now, id, -amount, a_balance),
    pack(payee, b_lines), pack(now, id, amount, b_balance))
  return true
end

-- Takes four arguments per transfer. Returns the number of refused transfers.
redis.register_function('transfer', function(_, list)
  local time = redis.call('TIME')
  local now, refused = time[1] * 1000000 + time[2], 0
  for at = 1, #list, 4 do
    if not transfer(list[at], list[at + 1], list[at + 2], tonumber(list[at + 3]), now) then
      refused = refused + 1
    end
  end
  return refused
end)

redis.register_function('open', function(_, list)
  local account = cmsgpack.pack('EUR', true, 0, 0, 0)
  for number = 0, list[1] - 1 do
    redis.call('SET', string.format('a%07d', number), account)
  end
end)

redis.register_function('balances', function(_, list)
  local balances = {}
  for number = 0, list[1] - 1 do
    local _, _, balance = cmsgpack.unpack(redis.call('GET', string.format('a%07d', number)))
    balances[number + 1] = balance
  end
  return balances
end)
