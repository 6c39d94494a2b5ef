# Version 2 adds a unique index, and version 3 replaces the table `places`.
s/newest_version: 1/newest_version: 3/
/index: { fields: \["email"\]/a\
    index: { fields: ["locker"] unique: true since_version: 2 }
s/name: "places"/& replaced_in_version: 3/
$a\
message Venue {\
  option (onebox.table) = { id: 4 name: "venues" key: ["name"] rebuilt_in_version: 3 };\
  string name = 1;\
  uint64 visits = 2;\
}
