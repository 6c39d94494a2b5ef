// Counts of a batch, which a file carries from one part of the batch to the next.

package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
)

// Counts maps names such as "verb backup" to numbers.
type Counts map[string]int

// ReadCounts reads a file of Save. A missing file has no counts.
func ReadCounts(path string) (Counts, error) {
	counts := Counts{}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return counts, nil
	} else if err != nil {
		return nil, err
	}
	return counts, json.Unmarshal(text, &counts)
}

// Save writes the counts as JSON.
func (c Counts) Save(path string) error {
	text, _ := json.MarshalIndent(c, "", "  ")
	return os.WriteFile(path, text, 0o644)
}

// Add adds other counts, including the names of those that are zero.
func (c Counts) Add(other Counts) {
	for name, count := range other {
		c[name] += count
	}
}

// String returns one line for each name.
func (c Counts) String() (text string) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		text += fmt.Sprintf("%7d  %s\n", c[name], name)
	}
	return text
}
