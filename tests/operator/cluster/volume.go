// Small file systems for data directories. They need a mount namespace, which `run --lasting` creates.

package cluster

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"onebox/operator/report"
)

// LargeVolume is a size that no plan fills.
const LargeVolume = 4 << 30

// MountVolume moves the data of a stopped machine to a file system of its own.
func (m *Machine) MountVolume() error {
	if err := CopyFolder(m.Data(), m.Path("moving")); err != nil {
		return err
	}
	if err := syscall.Mount("tmpfs", m.Data(), "tmpfs", 0, fmt.Sprint("mode=700,size=", LargeVolume)); err != nil {
		return fmt.Errorf("cannot mount a volume; use the option --lasting: %w", err)
	}
	output, err := exec.Command("cp", "-a", m.Path("moving")+"/.", m.Data()).CombinedOutput()
	return report.Expect(err == nil, "cannot fill the volume: %v: %s", err, output)
}

// UnmountVolume undoes MountVolume.
func (m *Machine) UnmountVolume() error {
	if err := CopyFolder(m.Data(), m.Path("moving")); err != nil {
		return err
	}
	if err := syscall.Unmount(m.Data(), syscall.MNT_DETACH); err != nil {
		return err
	}
	if err := os.RemoveAll(m.Data()); err != nil {
		return err
	}
	return os.Rename(m.Path("moving"), m.Data())
}

// LeaveFree changes the size of the volume, so that it has so many free bytes.
func (m *Machine) LeaveFree(bytes int64) error {
	var volume syscall.Statfs_t
	if err := syscall.Statfs(m.Data(), &volume); err != nil {
		return err
	}
	size := int64(volume.Blocks-volume.Bfree)*volume.Bsize + bytes
	return syscall.Mount("tmpfs", m.Data(), "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", size))
}

// LargestPart returns the most bytes that a file or folder of this name takes in one partition.
func (m *Machine) LargestPart(name string) (largest int64) {
	parts, _ := filepath.Glob(filepath.Join(m.Data(), "partition-*", name))
	for _, part := range append(parts, filepath.Join(m.Data(), name)) {
		var bytes int64
		// Files can disappear meanwhile.
		filepath.WalkDir(part, func(path string, _ fs.DirEntry, _ error) error {
			var file syscall.Stat_t
			if syscall.Lstat(path, &file) == nil {
				bytes += file.Blocks * 512
			}
			return nil
		})
		largest = max(largest, bytes)
	}
	return largest
}
