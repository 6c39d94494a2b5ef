// The types of fields, their values, and their names.

package forms

import (
	"fmt"
	"slices"
	"strings"
)

// fieldType has few values, so that they often collide. A value is in its JSON form.
type fieldType struct {
	form, proto string
	// omitted is the value of an omitted field. nil means "absent".
	omitted any
	// omittedCode is the same value in TypeScript.
	omittedCode string
	// values is in ascending order.
	values      []any
	isIndexable bool
}

// widened has the values of int32.
const widened = "widened"

var fieldTypes = []fieldType{
	{"text", "string", "", `""`, []any{"", "Z", "a", "a\x00", "ab", "\uff21", "😀"}, true},
	{"int32", "int32", 0, "0", []any{-2147483648, -1, 0, 9, 10, 256}, true},
	{widened, "int64", "0", "0n", []any{"-2147483648", "-1", "0", "9", "10", "256"}, true},
	{"int64", "sint64", "0", "0n",
		[]any{"-9223372036854775808", "-256", "-1", "0", "255", "9007199254740993"}, true},
	{"uint64", "uint64", "0", "0n",
		[]any{"0", "1", "256", "9223372036854775808", "18446744073709551615"}, true},
	{"bool", "bool", false, "false", []any{false, true}, true},
	{"bytes", "bytes", "", "new Uint8Array()", []any{"", "AA==", "AAA=", "AP8=", "/w=="}, true},
	{"enum", "Size", "SIZE_UNSPECIFIED", `"SIZE_UNSPECIFIED"`,
		[]any{"SIZE_UNSPECIFIED", "SIZE_SMALL", "SIZE_BIG"}, true},
	{"time", "google.protobuf.Timestamp", nil, "undefined", []any{"1969-12-31T23:59:59.500Z",
		"1970-01-01T00:00:00Z", "2060-03-01T00:00:00Z", "2060-03-01T00:00:00.000000001Z",
		"9999-12-31T00:00:00Z"}, true},
	{"double", "double", 0, "0", []any{-0.1, 0, 1e300}, false},
	{"optional-text", "optional string", nil, "undefined", []any{"", "a"}, false},
	{"optional-number", "optional int32", nil, "undefined", []any{0, 7}, false},
	{"repeated", "repeated string", []any{}, "[]",
		[]any{[]any{}, []any{""}, []any{"b", "a", "b"}}, false},
	{"map", "map<string, int32>", Object{}, "new Map()",
		[]any{Object{}, Object{"": 0}, Object{"a": 1, "b": -1}}, false},
}

const sizeEnum = "\nenum Size { SIZE_UNSPECIFIED = 0; SIZE_SMALL = 1; SIZE_BIG = 2; }\n"

func init() {
	for _, t := range fieldTypes[1:] {
		register("rows", form{name: t.form})
	}
}

func typeNamed(name string) fieldType {
	return fieldTypes[slices.IndexFunc(fieldTypes, func(t fieldType) bool { return t.form == name })]
}

// drawType prefers times, as real tables do, and returns text for a type that the plan lacks.
func (a *author) drawType(conditions ...func(fieldType) bool) string {
	times := slices.Repeat([]fieldType{typeNamed("time")}, 3)
	name := pick(a, slices.Concat(fieldTypes, times), conditions...).form
	return either(name == "text" || a.has(name), name, "text")
}

// compare orders two values of an indexable type.
func (t fieldType) compare(x, y any) int {
	return slices.Index(t.values, x) - slices.Index(t.values, y)
}

// naming has the names of a field in one message. They are empty if the message lacks the field.
type naming struct {
	Code, Public string
	IsRetired    bool
	// Backfill is the text of that option.
	Backfill string
}

func named(name string) naming { return naming{Code: name, Public: name} }

func (n naming) exists() bool { return n.Code != "" }

// declare returns the line of the field in its message, if it has one.
func (n naming) declare(proto string, number, sinceVersion int) []string {
	if !n.exists() {
		return either(n.IsRetired, []string{fmt.Sprint("reserved ", number)}, nil)
	}
	options := when(n.Code != n.Public, ` public_name: "`+n.Public+`"`) + since(sinceVersion) + n.Backfill
	return []string{fmt.Sprintf("%s %s = %d%s", proto, n.Code, number,
		when(options != "", " [(onebox.field) = {"+options+" }]"))}
}

// fieldName has no underscore, so it is the same in the schema, in TypeScript and in JSON.
func fieldName(number int) string { return fmt.Sprint("f", number) }

func capitalized(name string) string { return strings.ToUpper(name[:1]) + name[1:] }
