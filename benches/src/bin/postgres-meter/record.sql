-- The whole recipe in one round trip. Parameters: customer, month, id, time, feature, units, quota.
-- Of two concurrent deliveries of an id, one violates the primary key and changes nothing.
with earlier as (
    select counted, feature, units from usage
    where customer = $1::int and month = $2::text and id = $3::text::uuid
), added as (
    insert into used select $1, $2, $6::bigint
    where $6::bigint <= $7::bigint and not exists (select from earlier)
    on conflict (customer, month) do update set units = used.units + $6 where used.units + $6 <= $7
    returning 1
), inserted as (
    insert into usage select $1, $2, $3::uuid, $4::text::timestamptz, $5::text, $6, exists (select from added)
    where not exists (select from earlier)
    returning counted
)
select counted from inserted
union all
select counted from earlier where feature = $5 and units = $6
