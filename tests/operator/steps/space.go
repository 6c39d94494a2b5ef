// Writes enough to trim log and history, and checks that the space of deleted rows returns.

package steps

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"

	"onebox/operator/cluster"
	"onebox/operator/report"
)

const (
	bulkNotes     = 500
	bulkNoteBytes = 400_000
	// The manual's reserve of a checkpoint, and room for the rows of the ordinary load.
	emptyCheckpointMax = (128 + 16) << 20
	// The open segment, the one before it, and two spare ones.
	trimmedLogMax = 4*64<<20 + 1<<20
)

// bulkLoad fills a tenant, perhaps while a node is down, and erases it.
func bulkLoad(w *world) {
	w.heal()
	tenant, absent := w.load.Name("guest"), w.pick(cluster.Node)
	w.createTenant(tenant, w.random.IntN(w.partitions()))
	isAbsent := hasPeers(w.Topology) && w.flip()
	if isAbsent {
		w.require(absent.Stop())
	}
	noise := make([]byte, bulkNoteBytes/4*3)
	for id := range bulkNotes {
		rand.Read(noise)
		text := base64.StdEncoding.EncodeToString(noise)
		w.post(tenant, "/v1/notes", cluster.Object{"id": fmt.Sprint(id), "shop": text})
	}
	if isAbsent {
		w.require(w.Start(absent))
	}
	w.heal()
	w.checkMemory()
	w.erase(tenant)
	for _, m := range w.nodes() {
		w.Report.Eventually(report.SpaceReturns, func() error {
			checkpoint, log := m.LargestPart("checkpoint.redb"), m.LargestPart("log")
			return report.Expect(checkpoint <= emptyCheckpointMax && log <= trimmedLogMax,
				"%s keeps a checkpoint of %d MiB and a log of %d MiB", m.Name, checkpoint>>20, log>>20)
		})
	}
}
