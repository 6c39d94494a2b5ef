-- Money and the rules of onebox's dialect, for PostgreSQL. The database has the locale
-- PG_UNICODE_FAST, which sorts by code points and knows the case of all letters.

create type cash as (currency text, amount numeric);
create collation phonebook (provider = icu, locale = 'de-u-co-phonebk');

create function plus(a cash, b cash) returns cash language plpgsql strict immutable as $$
begin
  if a.currency <> b.currency then raise data_exception; end if;
  return row(a.currency, a.amount + b.amount);
end $$;
create aggregate sum(cash) (sfunc = plus, stype = cash);

-- The built-in aggregates of composite types return an anonymous record.
create function smaller(a cash, b cash) returns cash strict immutable return least(a, b);
create function larger(a cash, b cash) returns cash strict immutable return greatest(a, b);
create aggregate min(cash) (sfunc = smaller, stype = cash);
create aggregate max(cash) (sfunc = larger, stype = cash);

create function with_amount(a cash, amount numeric) returns cash strict immutable
  return row((a).currency, amount)::cash;

create function in_range(n numeric) returns numeric language plpgsql strict immutable as $$
begin
  if n < -(2::numeric ^ 63) or n >= 2::numeric ^ 127 then raise numeric_value_out_of_range; end if;
  return n;
end $$;

-- The added zero raises the number of places that the division computes.
create function quotient(a numeric, b numeric) returns numeric immutable
  return round((a + 0e-100) / nullif(b, 0), 18);

create function round_away(x float8) returns float8 strict immutable
  return trunc(x) + case when abs(x - trunc(x)) >= 0.5 then sign(x) else 0 end;

-- LIKE and NOCASE map each letter to one letter, whatever its neighbours are: İ is i, and ς is σ.
create function folded(a text) returns text strict immutable
  return lower(upper(a collate pg_c_utf8));

create function seconds(n numeric) returns interval strict stable
  return (n || ' seconds')::interval;

create function items(list jsonb) returns text[] strict immutable
  return array(select jsonb_array_elements_text(list));
