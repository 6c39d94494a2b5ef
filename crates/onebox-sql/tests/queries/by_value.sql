-- Each line runs over JSON, and over an ordinary table with numbers. @T is a table with the key @K.
-- @X is one of its values, and @Y is that value in the table `sales s`. @V is a literal, and @O an
-- operator. No query selects @X, because its spelling differs.
select @K from @T where @X @O @V order by 1
select @K from @T where not @V @O (@X) or @X isnull order by 1
select @K from @T where @X not between @V and @V and @X not null order by 1
select @K from @T where @X in (@V, @V, null) order by 1
select @K from @T order by @X desc nulls first, 1 limit 9 offset 1
select k from (select @K k, @X v from @T order by v, k limit 5) order by 1
select k from (select @K k, @X from @T order by 2 desc, 1 limit 1, 5) order by 1
select k from (select * from (select @K k, @X v from @T) order by 2, k limit 5) order by 1
select k from (select a.* from (select @K k, @X v from @T) a order by v, k limit 5) order by 1
select k from (select @K k, @X as "a ""b" from @T where [a "b] @O @V) order by 1
with a(k, v) as materialized (select @K, @X from @T) select k from a where v @O @V order by v, k
with b as (select * from a), a as (select @K k, @X 'v' from @T) select k from b order by v, k
with p(v) as (values (@V), (null)) select count(*) from @T, p where @X @O p.v
with p as (select @Y from sales s where s.id < 4) select count(*) from @T where @X in p
with recursive r(k, v) as (select 0, null union select @K, @X from r, @T where @K = k + 1) select k from r order by v, k
select @K from @T where @X not in (select @Y from sales s where s.id < 3) order by 1
select @K from @T where @X in (select @Y from sales s where s.id > @K) order by 1
select @K from @T where (@X, @K % 2) in (select @Y, 1 from sales s where s.id < 5) order by 1
select @K from @T where (@X, @K) @O (@V, 6) order by 1
select @K from @T where (@X, @K) @O (select @Y, s.id from sales s where s.id = 5) order by 1
select @K from @T where exists (select 1 from sales s where @Y @O @X and s.id = 2) order by 1
select @K, count(s.id) from @T left outer join main.sales as s on @X @O @Y group by 1 order by 1
select count(*) from (@T cross join sales s) where @Y @O @X
select @K from @T where @X = (select max(@Y) from sales s) order by 1
select min(@X) @O @V, max(distinct @X) filter (where @X @O @V) @O @V, count(distinct @X) from @T
select @K % 3 from @T group by 1 having max(@X) @O @V order by min(@X), 1
select count(*), min(@K) from @T group by @X
select n from (select @X v, count(*) n from @T group by 1) order by v
select max(@X, @V) @O @V, coalesce(@X, @V) @O @V, nullif(@X, @V) is null from @T order by @K
select iif(@K > 5, @X, @V) @O @V, case @X when @V then 1 when @V then 2 else 3 end from @T order by @K
select @K from @T order by case when @K % 2 then @X else @V end, 1
select rank() over (order by @X desc), count(*) over (partition by @X) from @T order by @K
select lag(@X) over w @O @X, max(@X) over (w rows 2 preceding) @O @V from @T window w as (order by @K) order by @K
select count(*) over (partition by @K % 2 order by @X groups between 1 preceding and current row) from @T order by @K
select group_concat(@K, '' order by @X, @K) from @T
select k from (with u as (select 1) select @K k, @X v from @T union all select -s.id, @Y from sales s order by v desc, 1 limit 7) order by 1
