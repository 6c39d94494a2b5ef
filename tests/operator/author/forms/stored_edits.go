// Edits of stored messages and of their table. Each draws the message and the field to change.

package forms

import (
	"fmt"
	"slices"
)

const severalLosses = "several-losses"

func init() {
	harmless := func(name string, edit parcelEdit) form {
		return form{name: name, edit: editParcels(edit)}
	}
	risky := func(name string, weight int, edit parcelEdit) form {
		return form{name: name, edit: editParcels(edit), weight: weight, isRisky: true}
	}
	register(storedValues,
		harmless("add-stored-field", addSlot),
		harmless("public-rename", renameSlot),
		harmless("widen-column", widenColumn),
		harmless("default-column", addDefaultColumn),
		harmless("toggle-index", toggleIndex),
		risky("plain-rename", 1, renamePlainly),
		risky("change-presence", 2, changePresence),
		risky("remove-stored-field", 1, removeSlot),
		risky("replace-number", 2, replaceNumber),
		risky("remove-enum-value", 1, removeEnumValue),
		risky("list-after-prefix", 1, indexTags),
		risky("convert-parcels", 2, convertParcels),
		risky("replay-parcels", 1, replayParcels),
		risky(severalLosses, 1, loseSeveral),
	)
	// The push of a conversion also renames a field, which the function does not know.
	register("convert-parcels", form{name: "rename-in-conversion", percent: 50})
	register("replay-parcels", risky("change-surcharge", 1, func(a *author, c *parcelCode) bool {
		c.Surcharge += 1 + a.random.IntN(9)
		return true
	}))
}

// parcelEdit returns false if it does not apply.
type parcelEdit func(*author, *parcelCode) bool

// editParcels also corrects the code that the type check would name. It does not name a spread of a
// row whose field has merely got another name.
func editParcels(edit parcelEdit) func(*author, *program) bool {
	return func(a *author, next *program) bool {
		c := next.Parcels
		applies := edit(a, c)
		c.Indexed = slices.DeleteFunc(c.Indexed, func(number int) bool {
			return c.Shapes[parcelRow].numbered(number) == nil
		})
		c.SpreadsRow = c.SpreadsRow && c.pairs(parcelRow, parcelEvent, func(f, g *slot) bool {
			return f.Type == g.Type && f.IsOptional == g.IsOptional &&
				(f.Code == g.Code || f.Code == f.Public && g.Code == g.Public)
		})
		return applies
	}
}

// drawTargets returns one message, or the row and its event, or the nested messages of these.
func (a *author) drawTargets(c *parcelCode) []*shape {
	groups := [][]string{{parcelRow}, {parcelRow}, {parcelEvent}, {parcelRow, parcelEvent},
		{noticeRequest}, {noticeRequest}, {deliveryRequest}, {deliveryRequest}, {quoteResponse}}
	group := pick(a, groups, func(names []string) bool { return c.Shapes[names[0]] != nil })
	return c.targets(a.oneIn(3), group...)
}

func (c *parcelCode) targets(descends bool, messages ...string) []*shape {
	return slices.Compact(each(messages, func(message string) *shape {
		nested := c.Shapes[message].find(func(f *slot) bool { return !f.isScalar() })
		if descends && nested != nil {
			message = nested.Message
		}
		return c.Shapes[message]
	}))
}

// changeSlot draws a scalar of the first message, and changes it in each message that has it.
func (a *author) changeSlot(
	targets []*shape, fits func(*slot) bool, change func(*shape, *slot),
) bool {
	drawn := pick(a, targets[0].Slots, (*slot).isScalar, fits)
	if drawn == nil {
		return false
	}
	for _, s := range targets {
		if f := s.meaning(drawn.Meaning); f != nil {
			change(s, f)
		}
	}
	return true
}

func anySlot(*slot) bool { return true }

func addSlot(a *author, c *parcelCode) bool {
	added := a.drawSlot()
	for _, s := range a.drawTargets(c) {
		s.Slots = append(s.Slots, new(*added))
	}
	return true
}

func (a *author) renameIn(targets []*shape) bool {
	name := fieldName(a.newNumber())
	return a.changeSlot(targets, anySlot, func(_ *shape, f *slot) { f.Code = name })
}

func renameSlot(a *author, c *parcelCode) bool { return a.renameIn(a.drawTargets(c)) }

func renamePlainly(a *author, c *parcelCode) bool {
	name := fieldName(a.newNumber())
	return a.changeSlot(c.targets(a.oneIn(3), parcelRow), anySlot, func(_ *shape, f *slot) {
		f.naming = named(name)
	})
}

func widenColumn(a *author, c *parcelCode) bool {
	isNarrow := func(f *slot) bool { return f.Type == narrowSlot }
	return a.changeSlot([]*shape{c.Shapes[parcelRow]}, isNarrow, func(_ *shape, f *slot) {
		f.Type = wideSlot
	})
}

// addDefaultColumn leaves later writes a zero, or any value if the event gets the field, too.
func addDefaultColumn(a *author, c *parcelCode) bool {
	column := a.drawSlot()
	if event := c.Shapes[parcelEvent]; a.oneIn(2) {
		event.Slots = append(event.Slots, new(*column))
	}
	column.Default = 1 + a.random.IntN(2)
	c.Shapes[parcelRow].Slots = append(c.Shapes[parcelRow].Slots, column)
	if a.oneIn(2) {
		c.Indexed = append(c.Indexed, column.Number)
	}
	return true
}

func toggleIndex(a *author, c *parcelCode) bool {
	if len(c.Indexed) > 0 && !a.oneIn(3) {
		i := a.random.IntN(len(c.Indexed))
		c.Indexed = slices.Delete(c.Indexed, i, i+1)
		return true
	}
	isFree := func(f *slot) bool { return !slices.Contains(c.Indexed, f.Number) }
	return a.changeSlot([]*shape{c.Shapes[parcelRow]}, isFree, func(_ *shape, f *slot) {
		c.Indexed = append(c.Indexed, f.Number)
	})
}

func changePresence(a *author, c *parcelCode) bool {
	return a.changeSlot(a.drawTargets(c), anySlot, func(_ *shape, f *slot) {
		f.IsOptional = !f.IsOptional
	})
}

// removeSlot leaves each message a slot.
func removeSlot(a *author, c *parcelCode) bool {
	targets := a.drawTargets(c)
	isLast := slices.ContainsFunc(targets, func(s *shape) bool { return len(s.Slots) == 1 })
	return !isLast && a.changeSlot(targets, anySlot, func(s *shape, f *slot) {
		s.Reserved = append(s.Reserved, f.Number)
		s.Slots = slices.DeleteFunc(s.Slots, func(other *slot) bool { return other == f })
	})
}

// replaceNumber gives a field another type in the way that the build advises.
func replaceNumber(a *author, c *parcelCode) bool {
	number := a.newNumber()
	types := []string{narrowSlot, wideSlot, textSlot}
	shift := 1 + a.random.IntN(2)
	hasType := func(f *slot) bool { return slices.Contains(types, f.Type) }
	return a.changeSlot(a.drawTargets(c), hasType, func(s *shape, f *slot) {
		s.Reserved = append(s.Reserved, f.Number)
		*f = slot{naming: named(fieldName(number)), Number: number, Meaning: f.Meaning,
			Type: types[(slices.Index(types, f.Type)+shift)%len(types)], IsOptional: f.IsOptional}
	})
}

func removeEnumValue(a *author, c *parcelCode) bool {
	isWhole := func(f *slot) bool { return f.Type == enumSlot && !c.ShortEnums[f.Meaning] }
	for range 5 {
		if a.changeSlot(a.drawTargets(c), isWhole, func(_ *shape, f *slot) {
			c.ShortEnums[f.Meaning] = true
		}) {
			return true
		}
	}
	return false
}

// indexTags leaves the code as it is, which looks up by the shelf alone.
func indexTags(_ *author, c *parcelCode) bool {
	c.IndexesTags = !c.IndexesTags
	return true
}

// refill sets the origin of the rows. Only the first fill can keep the id of the table.
func (a *author) refill(c *parcelCode, origin string) {
	c.Origin = origin
	if id := a.newNumber(); c.Conversions+c.Replays > 0 || a.oneIn(3) {
		c.TableID = id
	}
}

func convertParcels(a *author, c *parcelCode) bool {
	a.refill(c, ` from_rows: "parcels"`)
	amount := 1 + a.random.IntN(9)
	c.Conversion = fmt.Sprintf("(old) => ({ ...old, price: old.price + %d })", amount)
	c.Conversions++
	c.Converted += amount
	c.Surcharge += amount
	if a.sometimes("rename-in-conversion") {
		a.renameIn(c.targets(!a.oneIn(3), parcelRow))
	}
	return true
}

func replayParcels(a *author, c *parcelCode) bool {
	a.refill(c, " from_events: true")
	c.Replays++
	return true
}

// loseSeveral drops a table, unless an earlier push has done so, and loses more beside it.
func loseSeveral(a *author, c *parcelCode) bool {
	c.HasScans = false
	changesKey := !a.oneIn(3) && a.has(storedTimers)
	c.KeyHasTopic = c.KeyHasTopic != changesKey
	if !changesKey || a.oneIn(3) {
		return removeSlot(a, c)
	}
	return true
}
