// The files of machines: the mount of the archive, keyrings, and images of disks.

package cluster

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"onebox/operator/report"
)

// Store is a target of the link through which a machine reaches the archive.
type Store string

// The broken store is a file, so each access fails. The empty store is a bare mount point.
const (
	SharedStore Store = "archive"
	BrokenStore Store = "broken"
	EmptyStore  Store = "unmounted"
)

// Archive returns the URL of the archive on this machine.
func (m *Machine) Archive() string { return "file://" + m.Path("mount") }

// Mount atomically changes the store of a machine.
func (c *Cluster) Mount(m *Machine, store Store) error {
	return cmp.Or(os.MkdirAll(c.Path(string(EmptyStore)), 0o755),
		os.Symlink(c.Path(string(store)), m.Path("mount.new")),
		os.Rename(m.Path("mount.new"), m.Path("mount")))
}

// SetMasterKeys atomically writes the master keys with these numbers.
func (c *Cluster) SetMasterKeys(numbers ...int) error {
	var text string
	for _, number := range numbers {
		text += base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%032d", number)) + "\n"
	}
	return cmp.Or(os.WriteFile(c.Path("master.new"), []byte(text), 0o600),
		os.Rename(c.Path("master.new"), c.Path("master.key")))
}

// HasKeyring reports whether new processes get a keyring.
func (c *Cluster) HasKeyring() bool { return c.Topology.Encryption || c.hasAddedKeyring.Load() }

// AddKeyring creates a keyring for persons, and copies it to all machines.
func (c *Cluster) AddKeyring() error {
	c.hasAddedKeyring.Store(true)
	err := cmp.Or(c.SetMasterKeys(0), c.Run("keyring create", "--persons-only").Err)
	for _, m := range c.Machines() {
		err = cmp.Or(err, c.CopyKeyring(c.Desk, m))
	}
	return err
}

// CopyKeyring replaces the keyring of a machine, if the cluster has one.
func (c *Cluster) CopyKeyring(from, to *Machine) error {
	if !c.HasKeyring() {
		return nil
	}
	return CopyFolder(from.Path("keys"), to.Path("keys"))
}

// CopyFolder replaces a folder with a sparse copy of another one.
func CopyFolder(from, to string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	output, err := exec.Command("cp", "-a", "--sparse=always", from, to).CombinedOutput()
	return report.Expect(err == nil, "cannot copy %s: %v: %s", from, err, output)
}

// Database returns the SQLite file of a mirror.
func (m *Machine) Database() string { return m.Path("rows.sqlite") }

// QueryFile returns the rows of a query over a SQLite file, one on each line.
func QueryFile(path, query string) (string, error) {
	output, err := exec.Command("sqlite3", "-readonly", path, query).CombinedOutput()
	return string(output), report.Expect(err == nil, "cannot read %s: %v: %s", path, err, output)
}

// Files returns the paths of the regular files below a folder, except the empty ones.
func Files(folder string) (paths []string) {
	filepath.Walk(folder, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}
