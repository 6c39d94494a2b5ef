-- The tables and the transfers of services/ledger in PostgreSQL. A refusal is an exception.
SET client_min_messages = warning;
DROP SCHEMA public CASCADE;
CREATE SCHEMA public;

-- The free space lets updates stay in their page, so that they do not change the index.
CREATE TABLE accounts (
  id text COLLATE "C" PRIMARY KEY, currency text, may_be_negative boolean,
  balance bigint, held bigint, lines bigint
) WITH (fillfactor = 70);
CREATE TABLE transfers (
  id text COLLATE "C" PRIMARY KEY, payer text, payee text, amount bigint, at timestamptz,
  note text, until timestamptz, held bigint, posted bigint
);
CREATE TABLE lines (
  account text COLLATE "C", number bigint, at timestamptz, transfer text,
  change bigint, balance bigint, note text, PRIMARY KEY (account, number)
);

CREATE FUNCTION transfer(_id text, _payer text, _payee text, _amount bigint)
RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
  a accounts;
  b accounts;
  earlier timestamptz;
BEGIN
  INSERT INTO transfers VALUES (_id, _payer, _payee, _amount, now()) ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN
    SELECT at INTO STRICT earlier FROM transfers
    WHERE (id, payer, payee, amount) = (_id, _payer, _payee, _amount);
    RETURN earlier;
  END IF;
  -- One order of locks avoids deadlocks. The busy accounts have low ids, and are locked last.
  IF _payer > _payee THEN
    UPDATE accounts SET balance = balance - _amount, lines = lines + 1
    WHERE id = _payer RETURNING * INTO STRICT a;
  END IF;
  UPDATE accounts SET balance = balance + _amount, lines = lines + 1
  WHERE id = _payee RETURNING * INTO STRICT b;
  IF _payer < _payee THEN
    UPDATE accounts SET balance = balance - _amount, lines = lines + 1
    WHERE id = _payer RETURNING * INTO STRICT a;
  END IF;
  IF _payer = _payee OR _amount < 1 OR a.currency <> b.currency
    OR (a.balance < a.held AND NOT a.may_be_negative) THEN
    RAISE 'transfer % is refused', _id;
  END IF;
  INSERT INTO lines VALUES
    (_payer, a.lines, now(), _id, -_amount, a.balance),
    (_payee, b.lines, now(), _id, _amount, b.balance);
  RETURN now();
END $$;

-- Updates each account once per batch. A refusal or a repeated id fails the whole batch. An
-- application would then call `transfer` for each element.
CREATE FUNCTION transfer_batch(ids text[], payers text[], payees text[], amounts bigint[])
RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
  valid bigint;
BEGIN
  INSERT INTO transfers SELECT *, now() FROM unnest(ids, payers, payees, amounts);
  WITH sides AS (
    SELECT account, place, transfer, change, row_number() OVER earlier AS count,
      (sum(change) OVER earlier)::bigint AS total, lead(place) OVER earlier IS NULL AS is_last
    FROM unnest(ids, payers, payees, amounts)
        WITH ORDINALITY t (transfer, payer, payee, amount, place),
      LATERAL (VALUES (payer, -amount), (payee, amount)) side (account, change)
    WHERE payer <> payee AND amount > 0
    WINDOW earlier AS (PARTITION BY account ORDER BY account DESC, place ROWS UNBOUNDED PRECEDING)
    ORDER BY account DESC
  ), moves AS (
    SELECT sides.*, currency, held, may_be_negative,
      lines + count AS number, balance + total AS balance
    FROM sides, LATERAL (SELECT * FROM accounts WHERE id = account FOR NO KEY UPDATE) locked
  ), updated AS (
    UPDATE accounts SET balance = moves.balance, lines = number
    FROM moves WHERE is_last AND id = account
  ), inserted AS (
    INSERT INTO lines SELECT account, number, now(), transfer, change, balance FROM moves
  )
  SELECT count(*) INTO valid FROM (
    SELECT FROM moves WHERE may_be_negative OR balance >= held
    GROUP BY place, currency HAVING count(*) = 2
  ) pairs;
  IF valid <> cardinality(ids) THEN
    RAISE 'the batch contains a refused transfer';
  END IF;
  RETURN now();
END $$;

INSERT INTO accounts
SELECT 'a' || lpad(number::text, 7, '0'), 'EUR', true, 0, 0, 0
FROM generate_series(0, :accounts - 1) number;
VACUUM ANALYZE accounts;
CHECKPOINT;
