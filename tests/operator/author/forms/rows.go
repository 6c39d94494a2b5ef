// Tables, and their description in the model.

package forms

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

func init() {
	register("", form{name: "rows", draw: drawTables, write: perTable(writeTable), audit: auditRows,
		loses: tableLosses})
	register("rows",
		form{name: "second-table"},
		form{name: "compound-key"},
		form{name: "index"},
		// The feature records its request, and apply puts its event, without naming the fields.
		form{name: "record-request"},
		form{name: "put-event"},
	)
	register("index",
		form{name: "compound-index"},
		form{name: "absent-in-index"},
		form{name: "optional-in-index"},
		form{name: "unique"},
	)
	// The feature leaves the search for a duplicate to the index.
	register("unique", form{name: "unchecked-unique"})
}

// A value passes through these messages.
const (
	inRequest = iota
	inEvent
	inRow
)

type field struct {
	// Number identifies the field in the model, and Tag in the schema.
	Number, Tag int
	Type        string
	Names       [3]naming
	// Since is the version of apply that has added the field.
	Since int
	// IsComputed makes apply write the number Since.
	IsComputed bool
	Listing    listing
}

type index struct {
	Number int
	// Fields has positions in the fields of the table.
	Fields                []int
	IsUnique, IsUnchecked bool
	// ListsByAll makes the declared list select by the last field, too.
	ListsByAll bool
	Since      int
}

type table struct {
	Number, Since int
	Fields        []*field
	// Indexes begins with the primary key, which has the number 0.
	Indexes                   []*index
	RecordsRequest, PutsEvent bool
	// PutsPart is a mistake: put omits the fields that the event lacks.
	PutsPart bool
	// CountID is the id of a table that counts the deletions from the events, or 0.
	CountID int
	// Conversion is the function of from_rows. The copy of a program for an edit lacks it.
	Conversion string `json:"-"`
	Parts      *parts
	// ID replaces the number as the id, from the first conversion on. Each later one needs another id.
	ID int
}

// row has the values by the numbers of their fields.
type row map[int]any

func newField(number int, typeName string, messages ...int) *field {
	f := &field{Number: number, Tag: number, Type: typeName}
	for _, message := range messages {
		f.Names[message] = named(fieldName(number))
	}
	return f
}

func (f *field) kind() fieldType { return typeNamed(f.Type) }
func (f *field) column() string  { return f.Names[inRow].Code }

func (f *field) canBeAbsent() bool { return f.kind().omitted == nil }
func (f *field) isOptional() bool  { return strings.HasPrefix(f.kind().proto, "optional ") }

// isPassed reports whether the value of a request reaches the row.
func (f *field) isPassed() bool {
	return f.Names[inRequest].exists() && f.Names[inEvent].exists() && f.Names[inRow].exists()
}

// value also converts between the JSON of a widened field and that of its former type.
func (r row) value(f *field) any {
	value := either(r[f.Number] == nil, f.kind().omitted, r[f.Number])
	if text, isText := value.(string); isText && f.Type == "int32" {
		value, _ = strconv.Atoi(text)
	} else if f.Type == widened {
		value = fmt.Sprint(value)
	}
	return value
}

// object returns some fields as the JSON of a message.
func (r row) object(fields []*field, message int) Object {
	object := Object{}
	for _, f := range fields {
		if f.Names[message].exists() && r.value(f) != nil {
			object[f.Names[message].Public] = r.value(f)
		}
	}
	return object
}

// matches follows SQL: an absent value equals nothing.
func (r row) matches(other row, fields []*field) bool {
	return !slices.ContainsFunc(fields, func(f *field) bool {
		return r.value(f) == nil || r.value(f) != other.value(f)
	})
}

func (t *table) name() string     { return fmt.Sprint("Item", t.Number) }
func (t *table) accessor() string { return fmt.Sprint("items", t.Number) }
func (t *table) key() []*field    { return t.fieldsOf(t.Indexes[0]) }

// keyOf does not depend on the order of the key, which an edit can change.
func (t *table) keyOf(r row) string {
	key := t.key()
	slices.SortFunc(key, func(left, right *field) int { return right.Number - left.Number })
	return toJSON(each(key, r.value))
}

func (t *table) fieldsOf(x *index) []*field {
	return each(x.Fields, func(position int) *field { return t.Fields[position] })
}

func (t *table) isIndexed(f *field) bool {
	return slices.ContainsFunc(t.Indexes, func(x *index) bool {
		return slices.Contains(t.fieldsOf(x), f)
	})
}

func (t *table) objects(rows []row) []Object {
	return each(rows, func(r row) Object { return r.object(t.Fields, inRow) })
}

// sorted returns the rows in the order of an index, and then of the key.
func (a *author) sorted(t *table, x *index) (rows []row) {
	for _, r := range a.rows[t.name()] {
		rows = append(rows, r)
	}
	fields := append(t.fieldsOf(x), t.key()...)
	slices.SortFunc(rows, func(left, right row) int {
		for _, f := range fields {
			if order := f.kind().compare(left.value(f), right.value(f)); order != 0 {
				return order
			}
		}
		return 0
	})
	return rows
}

// collides reports whether a row with another key has the same values in an index.
func (a *author) collides(t *table, x *index, r row) bool {
	return slices.ContainsFunc(a.sorted(t, x), func(other row) bool {
		return t.keyOf(other) != t.keyOf(r) && r.matches(other, t.fieldsOf(x))
	})
}

func drawTables(a *author) {
	a.program.Tables = []*table{a.drawTable(1)}
	if a.sometimes("second-table") {
		a.program.Tables = append(a.program.Tables, a.drawTable(2))
	}
}

func (a *author) drawTable(number int) *table {
	key := either(a.sometimes("compound-key") || a.has("reverse-key"), []int{1, 0}, []int{0})
	t := &table{Number: number, Indexes: []*index{{Fields: key, IsUnique: true}},
		RecordsRequest: a.sometimes("record-request"), PutsEvent: a.sometimes("put-event")}
	for position := range 4 + a.random.IntN(3) {
		typeName := a.drawType(func(kind fieldType) bool { return kind.isIndexable || position > 2 })
		t.Fields = append(t.Fields, newField(position+1, typeName, inRequest, inEvent, inRow))
	}
	optional := pick(a, []string{"optional-text", "optional-number"})
	if a.sometimes("optional-in-index") && a.has(optional) {
		t.Fields = append(t.Fields, newField(len(t.Fields)+1, optional, inRequest, inEvent, inRow))
	}
	t.Fields[2].Listing = a.drawListing()
	for number := range 2 {
		if x := a.drawIndex(t, number+1); x != nil && (a.has("index") || a.has("remove-index")) {
			t.Indexes = append(t.Indexes, x)
		}
	}
	return t
}

// drawIndex can return nil. Each index begins with another field, so its functions have own names.
func (a *author) drawIndex(t *table, number int) *index {
	fits := func(f *field) bool {
		return f.isPassed() && (f.kind().isIndexable || f.isOptional() && a.has("optional-in-index"))
	}
	first := pick(a, t.Fields, fits, func(f *field) bool {
		return !slices.ContainsFunc(t.Indexes, func(x *index) bool { return t.fieldsOf(x)[0] == f })
	})
	second := pick(a, t.Fields, fits, func(f *field) bool { return f != first })
	x := &index{Number: number, Fields: []int{slices.Index(t.Fields, first)},
		IsUnique: a.sometimes("unique"), IsUnchecked: a.sometimes("unchecked-unique")}
	if a.sometimes("compound-index") && second != nil {
		x.Fields = append(x.Fields, slices.Index(t.Fields, second))
	}
	if first == nil {
		return nil
	}
	last := t.fieldsOf(x)[len(x.Fields)-1]
	x.ListsByAll = last.canBeAbsent() && a.oneIn(2)
	return x
}

// drawRow returns a value for each field, often those of a stored row.
func (a *author) drawRow(t *table) row {
	stored := pick(a, a.sorted(t, t.Indexes[0]))
	isFresh := a.oneIn(3)
	r := row{}
	for _, f := range t.Fields {
		fresh := pick(a, f.kind().values)
		r[f.Number] = either(isFresh || stored[f.Number] == nil, fresh, stored[f.Number])
	}
	return r
}

func perTable(write func(*table, *source)) func(*author, *program, *source) {
	return func(_ *author, p *program, s *source) {
		for _, t := range p.Tables {
			write(t, s)
		}
	}
}

func declareFields(fields []*field, message int) (lines []string) {
	for _, f := range fields {
		version := either(message == inEvent, f.Since, 0)
		lines = append(lines, f.Names[message].declare(f.kind().proto, f.Tag, version)...)
	}
	return lines
}

// arguments returns expressions like "request.f1".
func arguments(variable string, fields []*field, message int) []string {
	return each(fields, func(f *field) string { return variable + "." + f.Names[message].Code })
}

// present is like arguments, for values that the caller never omits.
func present(variable string, fields []*field, message int) []string {
	return each(fields, func(f *field) string {
		return variable + "." + f.Names[message].Code + when(f.canBeAbsent(), "!")
	})
}

// by returns the name of the function that selects rows by some fields.
func by(fields []*field) string {
	name := "by"
	for _, f := range fields {
		name += capitalized(f.column())
	}
	return name
}

func writeTable(t *table, s *source) {
	isEnum := func(f *field) bool { return f.Type == "enum" }
	if slices.ContainsFunc(t.Fields, isEnum) && !s.declares("Size") {
		s.names = append(s.names, "Size")
		s.messages += sizeEnum
	}
	columns := func(x *index) string { return quoted(each(t.fieldsOf(x), (*field).column)) }
	option := fmt.Sprintf("option (onebox.table) = {\n    id: %d name: %q key: [%s]\n",
		cmp.Or(t.ID, t.Number), t.accessor(), columns(t.Indexes[0]))
	option += when(t.Conversion != "", fmt.Sprintf("    from_rows: %q\n", t.accessor()))
	for _, x := range t.Indexes[1:] {
		option += fmt.Sprintf("    index: { fields: [%s]%s%s }\n",
			columns(x), when(x.IsUnique, " unique: true"), since(x.Since))
	}
	s.message(t.name(), append([]string{option + "  }"}, declareFields(t.Fields, inRow)...)...)
	s.message(t.name()+"Page", "repeated "+t.name()+" rows = 1", "string next_page_token = 2")
	s.method(rpc{name: "All" + t.name(), returns: t.name() + "Page", options: readOnly})
	s.codef("query(All%s, (reader) => ({ rows: reader.%s.all().toArray() }));",
		t.name(), t.accessor())
}

func auditRows(a *author) {
	for _, t := range a.program.Tables {
		a.call(Exchange{Method: "All" + t.name(), Request: Object{}, IsAudit: true,
			want: Object{"rows": t.objects(a.sorted(t, t.Indexes[0]))}})
	}
}
