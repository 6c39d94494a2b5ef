// Clients that keep a live query or a page token across pushes.

package forms

import (
	"fmt"
	"slices"
	"strings"

	"onebox/operator/report"
)

const (
	openWatches = "open-watches"
	openPages   = "open-pages"
)

func init() {
	register(storedValues,
		form{name: openWatches, request: watchShelf, audit: perSite(auditWatches)},
		form{name: openPages, write: writePages, request: openPage, audit: perSite(auditPages)},
	)
	register(openWatches, form{name: "renumber-request", edit: editParcels(renumberShelf),
		isRisky: true})
}

// readers belongs to a site.
type readers struct {
	watches []*shelfWatch
	pages   []page
}

type shelfWatch struct {
	LiveQuery
	shelf string
	// shown is the right result at the last audit.
	shown string
}

// page has the token that follows the row with an id.
type page struct {
	token any
	id    int
}

// writeShelf declares a query by the first field of an index.
func (c *parcelCode) writeShelf(s *source) {
	s.method(rpc{name: "ShowShelf", isGet: true,
		request: append([]string{fmt.Sprint("string shelf = ", c.ShelfNumber)}, c.FormerShelves...)})
	s.codef(`query(ShowShelf, (reader, { shelf }) => {
  const ids = reader.parcels.byShelf(shelf).map((row) => row.id).toArray().sort();
  return { text: shelf + " has " + reader.parcels.byShelf(shelf).count() + ": " + ids.join(" ") };
});`)
}

func shelfPath(shelf string) string { return "/v1/ShowShelf?shelf=" + shelf }

func ids(rows []*parcel) string {
	return strings.Join(each(rows, func(r *parcel) string { return fmt.Sprint(r.id) }), " ")
}

func (s *site) onShelf(shelf string) string {
	rows := slices.DeleteFunc(s.sortedRows(), func(r *parcel) bool { return r.shelf != shelf })
	return fmt.Sprintf("%s has %d: %s", shelf, len(rows), ids(rows))
}

// renumberShelf keeps the meaning of each URL. The former number is reserved, or gets a new field.
func renumberShelf(a *author, c *parcelCode) bool {
	number := a.newNumber()
	former := either(a.oneIn(2), "reserved ", "string "+fieldName(number)+" = ")
	c.FormerShelves = append(c.FormerShelves, fmt.Sprint(former, c.ShelfNumber))
	c.ShelfNumber = number
	return true
}

func watchShelf(a *author) {
	s, shelf := pick(a, a.currentSites()), pick(a, shelves[1:])
	if len(s.watches) < heldMax {
		s.watches = append(s.watches, &shelfWatch{shelf: shelf, shown: s.onShelf(shelf),
			LiveQuery: a.platform.Watch(s.tenant, shelfPath(shelf))})
		auditWatches(a, s)
	}
}

// auditWatches follows each write, so only the former and the current result can arrive. It opens
// a watch again that has ended.
func auditWatches(a *author, s *site) {
	for _, w := range s.watches {
		want := s.onShelf(w.shelf)
		var wrong error
		a.require(a.platform.Await(func() error {
			results, hasEnded := w.Results()
			for _, result := range results {
				if result["text"] != want && result["text"] != w.shown {
					wrong = fmt.Errorf("the watch of %s has shown %s\nwant: %s",
						shelfPath(w.shelf), toJSON(result), want)
					return nil
				}
			}
			if hasEnded {
				w.LiveQuery = a.platform.Watch(s.tenant, shelfPath(w.shelf))
				results = nil
			}
			return report.Expect(len(results) > 0 && results[len(results)-1]["text"] == want,
				"the watch of %s shows %s\nwant: %s", shelfPath(w.shelf), toJSON(results), want)
		}))
		a.require(wrong)
		w.shown = want
		w.Forget()
	}
}

func writePages(_ *author, _ *program, s *source) {
	s.message("ParcelPage", "string text = 1", "string next_page_token = 2")
	s.method(rpc{name: "ListParcels", returns: "ParcelPage", options: readOnly, request: pageFields})
	s.codef(`query(ListParcels, (reader, { pageSize, pageToken }) => {
  const { rows, nextPageToken } = reader.parcels.all().page(pageSize, pageToken);
  return { text: rows.map((row) => row.id).join(" "), nextPageToken };
});`)
}

// openPage relies on the three rows with which each site begins.
func openPage(a *author) {
	s := pick(a, a.currentSites())
	rows := s.sortedRows()[:1+a.random.IntN(2)]
	token := a.call(s.receives(Exchange{Method: "ListParcels", want: Object{"text": ids(rows)},
		Request: Object{"pageSize": len(rows)}}))["nextPageToken"]
	s.pages = append(s.pages[max(0, len(s.pages)+1-heldMax):], page{token, rows[len(rows)-1].id})
}

func auditPages(a *author, s *site) {
	for _, p := range s.pages {
		rest := slices.DeleteFunc(s.sortedRows(), func(r *parcel) bool { return r.id <= p.id })
		a.call(s.receives(Exchange{Method: "ListParcels", IsAudit: true,
			Request: Object{"pageSize": 100, "pageToken": p.token}, want: Object{"text": ids(rest)}}))
	}
}
