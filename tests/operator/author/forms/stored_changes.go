// The effect of a push or a rollback on the model of stored values. A value stays as it is, also if
// the next version could not hold it. Only an accepted loss takes it.

package forms

import "slices"

// place is a kind of stored message.
type place struct {
	message string
	// loss is the name of a loss there, or its beginning if the names continue with the field.
	loss string
	// items is nil for the rows and the events, whose losses name a field.
	items func(*site) *[]*held
}

var places = []place{
	{message: parcelRow, loss: "parcels"},
	{message: parcelEvent, loss: "events:" + parcelEvent},
	{noticeRequest, "timers:Notify", func(s *site) *[]*held { return &s.notices }},
	{deliveryRequest, "runs:Deliver", func(s *site) *[]*held { return &s.deliveries }},
	{quoteResponse, "responses:Quote", func(s *site) *[]*held { return &s.quotes }},
}

func (p place) contents(sites ...*site) (all []content) {
	for _, s := range sites {
		if p.items != nil {
			all = append(all, each(*p.items(s), func(h *held) content { return h.values })...)
		} else {
			parcels := either(p.message == parcelRow, s.sortedRows(), s.events)
			all = append(all, each(parcels, func(r *parcel) content { return r.values })...)
		}
	}
	return all
}

// transition is a change of the code of some sites.
type transition struct {
	old, next *parcelCode
	sites     []*site
}

func (a *author) transitionTo(next *program) transition {
	return transition{a.program.Parcels, next.Parcels, a.currentSites()}
}

func parcelLosses(a *author, next *program) []Intent { return a.transitionTo(next).intents() }

func (t transition) intents() (all []Intent) {
	for _, p := range places {
		if t.old.Shapes[p.message] != nil {
			all = append(all, t.slotLosses(p, p.message, []string{p.loss}, p.contents(t.sites...))...)
		}
	}
	if t.old.HasScans && !t.next.HasScans {
		all = append(all, lossOf("scans").certainIf(true))
	}
	if t.old.KeyHasTopic != t.next.KeyHasTopic {
		hasTimers := slices.ContainsFunc(t.sites, func(s *site) bool { return len(s.notices) > 0 })
		all = append(all, lossOf("timers:Notify").certainIf(hasTimers))
	}
	if t.replays() || t.converts() {
		all = append(all, lossOf("parcels").certainIf(t.replays() && t.replayChangesRows()))
	}
	return all
}

func (t transition) replays() bool  { return t.next.Replays > t.old.Replays }
func (t transition) converts() bool { return t.next.Conversions > t.old.Conversions }

// slotLosses compares a message at any depth. parents has the names that its loss can have.
func (t transition) slotLosses(
	p place, message string, parents []string, stored []content,
) (all []Intent) {
	for _, f := range t.old.Shapes[message].Slots {
		names := parents
		if p.items == nil {
			// The name of an outer field also covers its inner ones.
			names = nil
			for _, parent := range parents {
				names = append(names, f.below(parent)...)
			}
			names = append(names, either(message == p.message, nil, parents)...)
		}
		switch successor := t.next.Shapes[message].numbered(f.Number); {
		case successor == nil:
			hasValue := slices.ContainsFunc(stored, func(values content) bool {
				value, _ := values[f.Number].(int)
				return value != 0 && value != f.Default
			})
			all = append(all, lossOf(names...).certainIf(hasValue))
		case !f.isScalar():
			all = append(all, t.slotLosses(p, f.Message, names, nestedIn(stored, f))...)
		case successor.Public != f.Public:
			all = append(all, Intent{field: f.Public})
		case p.items != nil && (successor.IsOptional != f.IsOptional ||
			t.old.valueCount(f) > t.next.valueCount(f)):
			all = append(all, lossOf(names...))
		}
	}
	return all
}

func nestedIn(stored []content, f *slot) (nested []content) {
	for _, values := range stored {
		if inner, isPresent := values[f.Number].(content); isPresent {
			nested = append(nested, inner)
		}
	}
	return nested
}

func (t transition) replayed(s *site) map[int]*parcel {
	rows := map[int]*parcel{}
	for _, event := range s.events {
		rows[event.id] = t.next.rowOf(event)
		rows[event.id].replaced = s.rows[event.id]
	}
	return rows
}

func (t transition) replayChangesRows() bool {
	for _, s := range t.sites {
		for _, r := range t.replayed(s) {
			if r.price != r.replaced.price ||
				t.next.show(parcelRow, r.values) != t.old.show(parcelRow, r.replaced.values) {
				return true
			}
		}
	}
	return false
}

// extend gives stored messages their new fields. A field that returns in a rollback has its value
// again. If a loss lacks its name, a new number must hold the value of the number that it replaces.
func (t transition) extend(message string, stored []content, losesUnnamed bool) {
	for _, f := range t.next.Shapes[message].Slots {
		if !f.isScalar() {
			t.extend(f.Message, nestedIn(stored, f), losesUnnamed)
		}
		predecessor := t.old.Shapes[message].meaning(f.Meaning)
		for _, values := range stored {
			switch _, isKnown := values[f.Number]; {
			case isKnown:
			case predecessor != nil && losesUnnamed:
				values[f.Number] = values[predecessor.Number]
			default:
				values[f.Number] = either[any](f.Default != 0, f.Default, f.omitted())
			}
		}
	}
}

func adoptParcels(a *author, next *program, o Outcome) { a.carry(a.transitionTo(next), o) }

// carry brings the sites to the next version.
func (a *author) carry(t transition, o Outcome) {
	for _, s := range t.sites {
		if t.next.Replays < t.old.Replays || t.next.Conversions < t.old.Conversions {
			s.restoreRows()
		}
		for _, p := range places {
			if p.items != nil && o.hasAccepted(lossOf(p.loss)) {
				s.abandon(p.items(s))
			}
			if t.old.Shapes[p.message] != nil {
				t.extend(p.message, p.contents(s), a.unnamedLoss != nil)
			}
		}
		if t.replays() {
			s.rows = t.replayed(s)
		} else if t.converts() {
			s.convertRows(t.next.Converted - t.old.Converted)
		}
		if o.hasAccepted(lossOf("parcels")) {
			s.pages = nil
		}
		s.code = t.next
	}
}

func (s *site) abandon(items *[]*held) {
	for _, h := range *items {
		delete(s.notes, h.name)
	}
	*items = nil
}

func (s *site) convertRows(amount int) {
	for id, r := range s.rows {
		converted := *r
		converted.price += amount
		converted.replaced = r
		s.rows[id] = &converted
	}
}

// restoreRows keeps the writes since the push.
func (s *site) restoreRows() {
	for id, r := range s.rows {
		s.rows[id] = either(r.replaced != nil, r.replaced, r)
	}
}
