// The messages of the part stored-values: their fields, their values, and the code that reads and
// copies them. The model holds each value by the number of its field, and knows no bytes.

package forms

import (
	"fmt"
	"slices"
	"strings"
)

// The types of slots.
const (
	narrowSlot = "int32"
	wideSlot   = "int64"
	textSlot   = "string"
	enumSlot   = "enum"
	nestedSlot = "message"
)

// grades has the values of each enum. An edit can remove the last one.
var grades = []string{"UNSPECIFIED", "LOW", "FAIR", "HIGH"}

// slot is a field that edits change.
type slot struct {
	naming
	Number int
	// Meaning is the first number of the field. Code copies values between equal meanings.
	Meaning    int
	Type       string
	IsOptional bool
	// Message is the name of a nested message.
	Message string
	// Default is the value of the option backfill, or 0.
	Default int
}

// shape has the slots of one message.
type shape struct {
	Slots    []*slot
	Reserved []int
}

// content has an int, a nested content, or nil for an absent value. Each type can hold each int.
type content map[int]any

func (s *shape) find(matches func(*slot) bool) *slot {
	if i := slices.IndexFunc(s.Slots, matches); i >= 0 {
		return s.Slots[i]
	}
	return nil
}

func (s *shape) meaning(number int) *slot {
	return s.find(func(f *slot) bool { return f.Meaning == number })
}

func (s *shape) numbered(number int) *slot {
	return s.find(func(f *slot) bool { return f.Number == number })
}

func (f *slot) isScalar() bool    { return f.Type != nestedSlot }
func (f *slot) canBeAbsent() bool { return f.IsOptional || !f.isScalar() }
func (f *slot) omitted() any      { return either[any](f.canBeAbsent(), nil, 0) }
func (f *slot) enum() string      { return fmt.Sprint("Grade", f.Meaning) }

// text returns a scalar as JavaScript and SQL print it.
func (f *slot) text(value int) string {
	switch f.Type {
	case enumSlot:
		return strings.ToUpper(f.enum()) + "_" + grades[value]
	case textSlot:
		return when(value != 0, fmt.Sprint(value))
	}
	return fmt.Sprint(value)
}

func (f *slot) omittedCode() string {
	switch {
	case f.canBeAbsent():
		return "undefined"
	case f.Type == narrowSlot || f.Type == wideSlot:
		return "0" + when(f.Type == wideSlot, "n")
	}
	return fmt.Sprintf("%q", f.text(0))
}

func (f *slot) declaration() string {
	names := f.naming
	names.Backfill = when(f.Default != 0, fmt.Sprintf(" backfill: %q", f.text(f.Default)))
	proto := either(f.Type == enumSlot, f.enum(), either(f.isScalar(), f.Type, f.Message))
	return names.declare(when(f.IsOptional, "optional ")+proto, f.Number, 0)[0]
}

// declare adds the slots to the fixed lines of a message, and declares the types that they need.
func (c *parcelCode) declare(s *source, message string, fixed ...string) []string {
	lines := slices.Clone(fixed)
	for _, f := range c.Shapes[message].Slots {
		lines = append(lines, f.declaration())
		if f.Type == nestedSlot && !s.declares(f.Message) {
			s.message(f.Message, c.declare(s, f.Message)...)
		} else if f.Type == enumSlot && !s.declares(f.enum()) {
			s.names = append(s.names, f.enum())
			s.messages += "\nenum " + f.enum() + " {"
			for value := range c.valueCount(f) {
				s.messages += fmt.Sprintf(" %s = %d;", f.text(value), value)
			}
			s.messages += when(c.ShortEnums[f.Meaning], fmt.Sprintf(" reserved %d;", len(grades)-1))
			s.messages += " }\n"
		}
	}
	for _, number := range c.Shapes[message].Reserved {
		lines = append(lines, fmt.Sprint("reserved ", number))
	}
	return lines
}

func (c *parcelCode) valueCount(f *slot) int {
	return len(grades) - either(c.ShortEnums[f.Meaning], 1, 0)
}

// drawContent prefers zeros and absent values, because neither has bytes.
func (a *author) drawContent(c *parcelCode, message string) content {
	drawn := content{}
	for _, f := range c.Shapes[message].Slots {
		switch {
		case f.canBeAbsent() && a.oneIn(5):
			drawn[f.Number] = nil
		case f.isScalar():
			drawn[f.Number] = either(a.oneIn(5), 0, a.random.IntN(c.valueCount(f)))
		default:
			drawn[f.Number] = a.drawContent(c, f.Message)
		}
	}
	return drawn
}

func publicName(f *slot) string { return f.Public }
func codeName(f *slot) string   { return f.Code }

// object returns the JSON of a message.
func (c *parcelCode) object(message string, values content, name func(*slot) string) Object {
	object := Object{}
	for _, f := range c.Shapes[message].Slots {
		switch value := values[f.Number].(type) {
		case int:
			object[name(f)] = either[any](f.Type == narrowSlot, value, f.text(value))
		case content:
			object[name(f)] = c.object(f.Message, value, name)
		}
	}
	return object
}

// show is the model of showCode.
func (c *parcelCode) show(message string, values content) string {
	return "[" + strings.Join(each(c.Shapes[message].Slots, func(f *slot) string {
		switch value := values[f.Number].(type) {
		case int:
			return f.Code + "=" + f.text(value)
		case content:
			return f.Code + "=" + c.show(f.Message, value)
		}
		return f.Code + "=undefined"
	}), " ") + "]"
}

// showCode returns an expression that prints all slots of a message.
func (c *parcelCode) showCode(message, variable string) string {
	return "`[" + strings.Join(each(c.Shapes[message].Slots, func(f *slot) string {
		value := variable + "." + f.Code
		if !f.isScalar() {
			value += " && " + c.showCode(f.Message, value)
		}
		return f.Code + "=${" + value + "}"
	}), " ") + "]`"
}

// converters turn a value of any type but an enum into that of a slot.
const converters = `const int32Of = (it: unknown) => (it === undefined ? it : Number(it));
const int64Of = (it: unknown) => (it === undefined ? it : BigInt(Number(it)));
const stringOf = (it: unknown) => (it === undefined ? it : Number(it) ? String(it) : "");`

// copied is the model of copyCode.
func (c *parcelCode) copied(target, origin string, values content) content {
	copied := content{}
	for _, f := range c.Shapes[target].Slots {
		copied[f.Number] = f.omitted()
		if from := c.Shapes[origin].meaning(f.Meaning); from != nil {
			switch value := values[from.Number].(type) {
			case int:
				copied[f.Number] = value
			case content:
				copied[f.Number] = c.copied(f.Message, from.Message, value)
			}
		}
	}
	return copied
}

// copyCode returns the properties that give each slot of a message its value from another message.
func (c *parcelCode) copyCode(target, origin, variable string) string {
	return list(each(c.Shapes[target].Slots, func(f *slot) string {
		from := c.Shapes[origin].meaning(f.Meaning)
		if from == nil {
			return f.Code + ": " + f.omittedCode()
		}
		value := variable + "." + from.Code
		if !f.isScalar() {
			value += " && { " + c.copyCode(f.Message, from.Message, value) + " }"
		} else if f.Type != enumSlot {
			value = f.Type + "Of(" + value + ")"
		}
		return f.Code + ": " + value + when(!f.canBeAbsent(), " ?? "+f.omittedCode())
	}))
}

// pairs reports whether two messages have the same meanings, and each pair passes a test.
func (c *parcelCode) pairs(left, right string, test func(left, right *slot) bool) bool {
	slots, others := c.Shapes[left].Slots, c.Shapes[right]
	return len(slots) == len(others.Slots) && !slices.ContainsFunc(slots, func(f *slot) bool {
		other := others.meaning(f.Meaning)
		return other == nil || !test(f, other) ||
			!f.isScalar() && !c.pairs(f.Message, other.Message, test)
	})
}
