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
	"strings"
	"sync"
	"text/template"
)

//go:embed source
var source embed.FS

// Builder builds each version once. It needs esbuild and tsc in PATH.
type Builder struct {
	server, folder string
	// mutex protects the bundles and the folder of the project.
	mutex   sync.Mutex
	bundles map[Version]string
	// Check returns the output of the verb check for the plainest version.
	Check func() (string, error)
}

// NewBuilder returns a builder that runs the generic server, and writes below the folder.
func NewBuilder(server, folder string) *Builder {
	b := &Builder{server: server, folder: folder, bundles: map[Version]string{}}
	b.Check = sync.OnceValues(func() (string, error) {
		b.mutex.Lock()
		defer b.mutex.Unlock()
		return b.run(Version{Access: "owner"}, "check")
	})
	return b
}

// Bundle returns the path of a version's bundle.
func (b *Builder) Bundle(version Version) (string, error) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.bundles[version] == "" {
		path := filepath.Join(b.folder, fmt.Sprintf("%d.onebox", len(b.bundles)))
		if _, err := b.run(version, "build", "--out", path); err != nil {
			return "", err
		}
		b.bundles[version] = path
	}
	return b.bundles[version], nil
}

func (b *Builder) run(version Version, arguments ...string) (string, error) {
	project := filepath.Join(b.folder, "project")
	if err := cmp.Or(os.RemoveAll(project), WriteProject(project, version)); err != nil {
		return "", err
	}
	command := exec.Command(b.server, arguments...)
	command.Dir = project
	command.Env = []string{"PATH=" + os.Getenv("PATH")}
	output, err := command.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("cannot %s %+v: %w: %s", arguments[0], version, err, output)
	}
	return string(output), nil
}

// WriteProject expands the templates in source/ into a folder.
func WriteProject(folder string, version Version) error {
	if err := os.MkdirAll(filepath.Join(folder, "src"), 0o755); err != nil {
		return err
	}
	for _, file := range template.Must(template.ParseFS(source, "source/*")).Templates() {
		name := strings.TrimSuffix(file.Name(), ".tmpl")
		// A name with an underscore is a part of another template.
		if name[0] == '_' || version.LacksFile && name == "work.ts" {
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
