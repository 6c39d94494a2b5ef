-- The tables, the indexes and the rows of `additions.ts`.
create table users (id bigint primary key, username text unique, bio text, image text);
create table follows (follower bigint, followed bigint, primary key (follower, followed));
create table articles (
  id bigint primary key, slug text unique, author bigint, title text, description text, body text,
  tag_list text[], created_at timestamptz default now(), updated_at timestamptz default now());
create table favorites (article bigint, "user" bigint, primary key (article, "user"));

insert into users select n, 'user' || n from generate_series(1, 1000) n;
insert into follows select n % 1000 + 1, n % 997 + 1 from generate_series(1, 20000) n;
insert into articles
  select n, 's' || n, n * 7 % 1000 + 1, 'Title ' || n, repeat('d', 100), repeat('b', 1000),
    array['a' || n % 97, 'b' || n % 5]
  from generate_series(1, :articles) n;
insert into favorites select n, n * 13 % 1000 + 1 from generate_series(1, :articles) n;

create index on articles (author, id);
create index on articles using gin (tag_list);
create index on favorites ("user", article);
vacuum analyze;
