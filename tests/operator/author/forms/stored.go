// The part stored-values keeps messages in each place that outlives a push. This file has its
// program, its tenants, and the rows and events.

package forms

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"onebox/operator/report"
)

const (
	storedValues   = "stored-values"
	severalTenants = "several-tenants"

	// The messages with slots.
	parcelRow       = "Parcel"
	parcelEvent     = "ParcelSaved"
	noticeRequest   = "NotifyRequest"
	deliveryRequest = "DeliverRequest"
	quoteResponse   = "Offer"
)

func init() {
	register("", form{name: storedValues, percent: 45, draw: drawParcels, write: writeParcels,
		prepare: prepareSites, audit: perSite(auditParcels), loses: parcelLosses, adopt: adoptParcels})
	register(storedValues,
		form{name: "save-parcel", request: saveParcel, weight: 3, isBasic: true},
		form{name: "move-parcel", request: moveParcel, weight: 2, isBasic: true},
		// A feature records a row as its event, with `{ ...row, shelf }`.
		form{name: "spread-row"},
		form{name: "nested"},
		form{name: severalTenants},
	)
	// The row and the event have the same nested message.
	register("nested", form{name: "shared-message", percent: 50})
}

// oldRows is the number of rows that only the first version writes.
const oldRows = 2

var shelves = []string{"", "top", "low"}

// parcelCode describes the part in one version of the program.
type parcelCode struct {
	Shapes map[string]*shape
	// ShortEnums has the meanings whose enums lack their last value.
	ShortEnums map[int]bool
	SpreadsRow bool
	// Revision is a constant of the code.
	Revision int
	// Surcharge is added to each price by apply.
	Surcharge int

	TableID int
	// Indexed has the numbers of the slots with an index.
	Indexed []int
	// IndexesTags extends the index on the shelf by a list.
	IndexesTags bool
	// Conversions and Replays count the pushes that have replaced the rows.
	Conversions, Replays int
	// Converted is the sum that all conversions have added to each price.
	Converted int
	// Origin is the option from_rows or from_events. The copy of a program for an edit lacks it.
	Origin     string `json:"-"`
	Conversion string `json:"-"`
	HasScans   bool

	// ShelfNumber is that of the field in the request of the live query.
	ShelfNumber int
	// FormerShelves has the declarations that hold its former numbers.
	FormerShelves []string
	KeyHasTopic   bool
	// Checks has the steps that the workflow takes before it waits.
	Checks []int
}

// storedData is the model of the part.
type storedData struct {
	sites []*site
	// lagging is nil unless a second cluster still receives pushes.
	lagging       *site
	heldCount     int
	hasFilledDisk bool
}

// parcel is a row or an event.
type parcel struct {
	id, price int
	shelf     string
	tags      []string
	values    content
	// replaced is the row before a conversion or a replay.
	replaced *parcel
}

// site is the model of one tenant in one cluster.
type site struct {
	// tenant is empty for the tenant of all other parts.
	tenant    string
	isLagging bool
	// code differs from that of the program in a trial, and in the lagging cluster.
	code   *parcelCode
	rows   map[int]*parcel
	events []*parcel
	waitingWork
	readers
}

func (a *author) drawSlot() *slot {
	number := a.newNumber()
	return &slot{naming: named(fieldName(number)), Number: number, Meaning: number,
		Type:       pick(a, []string{narrowSlot, narrowSlot, wideSlot, textSlot, enumSlot}),
		IsOptional: a.oneIn(3)}
}

// drawShapes gives the messages equal slots.
func (a *author) drawShapes(count int, messages ...string) {
	slots := each(make([]int, count), func(int) *slot { return a.drawSlot() })
	for _, message := range messages {
		a.program.Parcels.Shapes[message] = &shape{Slots: each(slots, func(f *slot) *slot {
			return new(*f)
		})}
	}
}

// drawMessages also draws their nested messages.
func (a *author) drawMessages(messages ...string) {
	a.drawShapes(3, messages...)
	isShared := a.has("shared-message")
	nested := each(messages, func(name string) string {
		return either(isShared, messages[0], name) + "Detail"
	})
	if number := a.newNumber(); a.has("nested") {
		a.drawShapes(2, nested...)
		for i, message := range messages {
			s := a.program.Parcels.Shapes[message]
			s.Slots = append(s.Slots, &slot{naming: named(fieldName(number)), Number: number,
				Meaning: number, Type: nestedSlot, Message: nested[i]})
		}
	}
}

func drawParcels(a *author) {
	c := &parcelCode{Shapes: map[string]*shape{}, ShortEnums: map[int]bool{}, TableID: 3,
		SpreadsRow: a.has("spread-row"), HasScans: a.has(severalLosses), ShelfNumber: 1}
	a.program.Parcels = c
	a.drawMessages(parcelRow, parcelEvent)
	c.Indexed = []int{pick(a, c.Shapes[parcelRow].Slots, (*slot).isScalar).Number}
}

func (c *parcelCode) tableOption() string {
	indexes := []string{`{ fields: ["shelf"` + when(c.IndexesTags, `, "tags"`) + `] }`}
	for _, number := range c.Indexed {
		indexes = append(indexes,
			fmt.Sprintf("{ fields: [%q] }", c.Shapes[parcelRow].numbered(number).Code))
	}
	return fmt.Sprintf(`option (onebox.table) = {
    id: %d name: "parcels" key: ["id"]%s
    index: [%s]
  }`, c.TableID, c.Origin, list(indexes))
}

func writeParcels(_ *author, p *program, s *source) {
	c := p.Parcels
	fixed := []string{"uint32 id = 1", "string shelf = 2", "repeated string tags = 3",
		"uint32 price = 4"}
	s.needNotes()
	s.message(parcelRow, c.declare(s, parcelRow, append([]string{c.tableOption()}, fixed...)...)...)
	s.event(parcelEvent, 3, 1, c.declare(s, parcelEvent, fixed...)...)
	if c.HasScans {
		s.message("Scan", `option (onebox.table) = { id: 4 name: "scans" key: ["id"] }`, fixed[0])
	}
	s.method(rpc{name: "SaveParcel", request: append(fixed, "string values = 5")})
	s.method(rpc{name: "MoveParcel", request: fixed[:2]})
	s.method(rpc{name: "ShowParcels", options: readOnly})
	moved := either(c.SpreadsRow, "...row, shelf",
		"id, shelf, tags: row.tags, price: row.price, "+c.copyCode(parcelEvent, parcelRow, "row"))
	s.codef(`%s

feature(SaveParcel, (tx, { id, shelf, tags, price, values }) => {
  const given = JSON.parse(values);
  tx.record(ParcelSaved, { id, shelf, tags, price, %s });
  return {};
});

feature(MoveParcel, (tx, { id, shelf }) => {
  const row = tx.parcels.get(id)!;
  tx.record(ParcelSaved, { %s });
  return {};
});

apply(ParcelSaved, (rows, event) => {
  const { id, shelf, tags } = event;
  rows.parcels.put({ id, shelf, tags, price: event.price + %d, %s });
%s});

query(ShowParcels, (reader) => {
  const rows = reader.parcels.all().map((row) => `+"`${row.id} ${row.price} `"+` + %s);
  return { text: ["revision %d", ...rows].join("; ") };
});`, converters, c.copyCode(parcelEvent, parcelEvent, "given"), moved, c.Surcharge,
		c.copyCode(parcelRow, parcelEvent, "event"), when(c.HasScans, "  rows.scans.put({ id });\n"),
		c.showCode(parcelRow, "row"), c.Revision)
	if c.Conversion != "" {
		s.codef("convert(Parcel, %s);", c.Conversion)
	}
	c.writeShelf(s)
}

// rowOf is the model of apply.
func (c *parcelCode) rowOf(event *parcel) *parcel {
	return &parcel{id: event.id, shelf: event.shelf, tags: event.tags,
		price: event.price + c.Surcharge, values: c.copied(parcelRow, parcelEvent, event.values)}
}

func prepareSites(a *author) {
	a.check = storedValues
	a.addSite(&site{})
	for _, tenant := range either(a.has(severalTenants), []string{"initech", "hooli"}, nil) {
		a.require(a.platform.AddTenant(tenant))
		a.addSite(&site{tenant: tenant})
	}
}

// addSite stores some rows, so that the first edit meets data.
func (a *author) addSite(s *site) {
	a.random = randomFor(a.plan.Seed, fmt.Sprint("site ", len(a.sites)))
	s.code = a.program.Parcels
	s.rows = map[int]*parcel{}
	s.notes = map[string]map[string]int{}
	a.sites = append(a.sites, s)
	for id := range oldRows + 1 {
		a.saveIn(s, id)
	}
}

// currentSites omits the lagging cluster.
func (a *author) currentSites() []*site {
	return slices.DeleteFunc(slices.Clone(a.sites), func(s *site) bool { return s.isLagging })
}

func perSite(audit func(*author, *site)) func(*author) {
	return func(a *author) {
		for _, s := range a.sites {
			audit(a, s)
		}
	}
}

func (s *site) receives(x Exchange) Exchange {
	x.Tenant = s.tenant
	x.IsLagging = s.isLagging
	return x
}

func (s *site) sortedRows() []*parcel {
	return each(slices.Sorted(maps.Keys(s.rows)), func(id int) *parcel { return s.rows[id] })
}

func (a *author) record(s *site, event *parcel) {
	s.events = append(s.events, event)
	s.rows[event.id] = s.code.rowOf(event)
	auditRowsInCode(a, s)
	auditWatches(a, s)
}

func saveParcel(a *author) { a.saveIn(pick(a, a.sites), oldRows+a.random.IntN(5)) }

func (a *author) saveIn(s *site, id int) {
	event := &parcel{id: id, shelf: pick(a, shelves), price: a.random.IntN(3) * 100,
		tags: []string{"red", "big"}[:a.random.IntN(3)], values: a.drawContent(s.code, parcelEvent)}
	a.call(s.receives(Exchange{Method: "SaveParcel", Request: Object{"id": id, "shelf": event.shelf,
		"tags": event.tags, "price": event.price,
		"values": toJSON(s.code.object(parcelEvent, event.values, codeName))}}))
	a.record(s, event)
}

// moveParcel accepts a failure if the code passes on a field under a name that the event lacks.
func moveParcel(a *author) {
	s := pick(a, a.sites)
	row := pick(a, s.sortedRows()[oldRows:])
	event := &parcel{id: row.id, shelf: pick(a, shelves), tags: row.tags, price: row.price,
		values: s.code.copied(parcelEvent, parcelRow, row.values)}
	mayFail := s.code.SpreadsRow && !s.code.pairs(parcelRow, parcelEvent, func(f, g *slot) bool {
		return f.Code == g.Code
	})
	hasFailed := false
	a.call(s.receives(Exchange{Method: "MoveParcel",
		Request: Object{"id": row.id, "shelf": event.shelf},
		judge: func(status int, body Object) error {
			hasFailed = mayFail && status >= 400
			return report.Expect(status == 200 || hasFailed, "MoveParcel: %d %s", status, toJSON(body))
		}}))
	if !hasFailed {
		a.record(s, event)
	}
}

func auditParcels(a *author, s *site) {
	auditRowsInCode(a, s)
	auditRowsInSQL(a, s)
	auditEvents(a, s)
	for _, shelf := range shelves {
		a.call(s.receives(Exchange{Path: shelfPath(shelf), IsAudit: true,
			want: Object{"text": s.onShelf(shelf)}}))
	}
}

func auditRowsInCode(a *author, s *site) {
	text := fmt.Sprint("revision ", s.code.Revision)
	for _, r := range s.sortedRows() {
		text += fmt.Sprintf("; %d %d %s", r.id, r.price, s.code.show(parcelRow, r.values))
	}
	a.call(s.receives(Exchange{Method: "ShowParcels", Request: Object{}, IsAudit: true,
		want: Object{"text": text}}))
}

// auditRowsInSQL also finds the zeros through each index.
func auditRowsInSQL(a *author, s *site) {
	slots := s.code.Shapes[parcelRow].Slots
	want := each(s.sortedRows(), func(r *parcel) []any {
		object := s.code.object(parcelRow, r.values, publicName)
		return append([]any{r.id}, each(slots, func(f *slot) any { return object[f.Public] })...)
	})
	a.expectSelected(s, list(append([]string{"id"}, each(slots, publicName)...))+
		" from parcels order by id", want)
	for _, number := range s.code.Indexed {
		f := s.code.Shapes[parcelRow].numbered(number)
		zeros := slices.DeleteFunc(s.sortedRows(), func(r *parcel) bool { return r.values[number] != 0 })
		zero := either(f.Type == textSlot || f.Type == enumSlot, "'"+f.text(0)+"'", "0")
		a.expectSelected(s, fmt.Sprintf("id from parcels where %s = %s order by id", f.Public, zero),
			each(zeros, func(r *parcel) []any { return []any{r.id} }))
	}
}

func auditEvents(a *author, s *site) {
	a.expectSelected(s, "data from events where type like '%.ParcelSaved' order by sequence",
		each(s.events, func(event *parcel) []any {
			object := s.code.object(parcelEvent, event.values, publicName)
			maps.Copy(object,
				Object{"id": event.id, "shelf": event.shelf, "tags": event.tags, "price": event.price})
			return []any{object}
		}))
}

// cell gives a value of SQL and one of the model the same text.
func cell(value any) string {
	if text, isText := value.(string); isText && strings.HasPrefix(text, "{") {
		json.Unmarshal([]byte(text), &value)
	}
	return strings.Trim(toJSON(value), `"`)
}

func (a *author) expectSelected(s *site, selection string, want [][]any) {
	count := func(rows [][]any) map[string]int {
		counts := map[string]int{}
		for i, row := range rows {
			counts[fmt.Sprint(i, ": ", strings.ReplaceAll(list(each(row, cell)), `"`, "'"))]++
		}
		return counts
	}
	x := s.receives(Exchange{Path: "/onebox/v1/admin/sql", IsAudit: true,
		Request: Object{"query": "select " + selection}})
	x.judge = func(status int, body Object) error {
		var got struct{ Rows [][]any }
		return cmp.Or(report.Expect(status == 200, "%v: %d %s", x, status, toJSON(body)),
			json.Unmarshal([]byte(toJSON(body)), &got),
			CompareCounts("rows of "+x.String(), count(got.Rows), count(want)))
	}
	a.call(x)
}
