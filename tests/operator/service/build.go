// Writes the project of a version, and caches its bundle.

package service

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"text/template"
)

//go:embed source
var source embed.FS

const earlierTable = `message Earlier%[1]d {
  option (onebox.table) = { id: %[1]d name: "earlier%[1]d" key: ["id"] };
  string id = 1;
}
`

// Builder builds each version once. It needs esbuild and tsc in PATH.
type Builder struct {
	server, folder string
	// mutex protects the bundles and the folder of the project.
	mutex   sync.Mutex
	bundles map[Version]string
}

// NewBuilder returns a builder that runs the generic server, and writes below the folder.
func NewBuilder(server, folder string) *Builder {
	return &Builder{server: server, folder: folder, bundles: map[Version]string{}}
}

// Bundle returns the path of a version's bundle.
func (b *Builder) Bundle(version Version) (string, error) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.bundles[version] == "" {
		path := filepath.Join(b.folder, fmt.Sprintf("%d.onebox", len(b.bundles)))
		if err := b.build(version, path); err != nil {
			return "", err
		}
		b.bundles[version] = path
	}
	return b.bundles[version], nil
}

// build begins without schema.lock, as an unmerged branch does. A cluster replaces a table only if
// the lock has its removal, so a first build declares a table with each earlier id.
func (b *Builder) build(version Version, path string) error {
	project := filepath.Join(b.folder, "project")
	if err := cmp.Or(os.RemoveAll(project), WriteProject(project, version)); err != nil {
		return err
	}
	schemaPath := filepath.Join(project, "shop.proto")
	schema, err := os.ReadFile(schemaPath)
	if err != nil {
		return err
	}
	earlier := slices.Clone(schema)
	for _, id := range version.Entries.EarlierIDs() {
		earlier = fmt.Appendf(earlier, earlierTable, id)
	}
	for _, text := range slices.CompactFunc([][]byte{earlier, schema}, bytes.Equal) {
		if err := os.WriteFile(schemaPath, text, 0o644); err != nil {
			return err
		}
		command := exec.Command(b.server, "build", "--out", path)
		command.Dir = project
		command.Env = []string{"PATH=" + os.Getenv("PATH")}
		if output, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("cannot build %+v: %w: %s", version, err, output)
		}
	}
	return nil
}

// WriteProject expands the templates in source/ into a folder.
func WriteProject(folder string, version Version) error {
	if err := os.MkdirAll(filepath.Join(folder, "src"), 0o755); err != nil {
		return err
	}
	for _, file := range template.Must(template.ParseFS(source, "source/*")).Templates() {
		name := strings.TrimSuffix(file.Name(), ".tmpl")
		if version.LacksFile && name == "work.ts" {
			continue
		}
		if filepath.Ext(name) == ".ts" {
			name = filepath.Join("src", name)
		}
		var text bytes.Buffer
		if err := file.Execute(&text, version); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(folder, name), text.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// JSON returns the version as the code contains and reports it.
func (v Version) JSON() string {
	text, _ := json.Marshal(v)
	return string(text)
}
