-- The whole recipe for a batch in one round trip. Parameters: the month, and arrays of customers, ids, times, features, units and
-- quotas. Counters are locked in one order. Only the events of a customer who reaches the quota are decided one by one.
with recursive batch as (
    select * from unnest($2::int[], $3::text[]::uuid[], $4::text[]::timestamptz[], $5::text[], $6::bigint[], $7::bigint[])
    with ordinality as e (customer, id, time, feature, units, quota, n)
), earlier as (
    select n, u.counted, (u.feature, u.units) = (b.feature, b.units) as is_same
    from batch b join usage u on u.customer = b.customer and u.month = $1::text and u.id = b.id
), new as (
    select * from batch where n not in (select n from earlier)
), counters as (
    select customer, units from used
    where customer = any (array(select customer from new)) and month = $1 order by customer for update
), crowded as (
    select customer, c.units as used, min(quota) as quota, array_agg(n order by n) as ns, array_agg(new.units order by n) as amounts
    from new join counters c using (customer) group by 1, 2 having c.units + sum(new.units) > min(quota)
), steps as (
    select *, 0 as at, true as fits from crowded
    union all
    select customer, used + case when used + amounts[at + 1] <= quota then amounts[at + 1] else 0 end,
        quota, ns, amounts, at + 1, used + amounts[at + 1] <= quota
    from steps where at < cardinality(ns)
), decided as (
    select *, n not in (select ns[at] from steps where not fits) as counted from new
), added as (
    update used set units = used.units + d.units
    from (select customer, sum(units) as units from decided where counted group by 1) d
    where used.customer = d.customer and used.month = $1
), inserted as (
    insert into usage select customer, $1, id, time, feature, units, counted from decided
)
select n, counted from decided
union all
select n, counted from earlier where is_same
