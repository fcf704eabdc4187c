-- The free space lets a new version of a counter stay in its page.
create table used (
    customer int, month text collate "C", units bigint not null,
    primary key (customer, month)
) with (fillfactor = 50);
create table usage (
    customer int, month text collate "C", id uuid,
    time timestamptz not null, feature text not null, units int not null, counted boolean not null,
    primary key (customer, month, id)
);
