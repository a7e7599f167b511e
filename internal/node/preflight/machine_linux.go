package preflight

import "golang.org/x/sys/unix"

// socketBufferBytes is what QUIC asks for.
const socketBufferBytes = 7 << 20

func (c *checker) limits() {
	// A node keeps half of its descriptors for logs and positions. Go has raised the soft limit by now.
	want := 2 * uint64(max(c.Config.HTTP.MaxConnections, 512))
	var r unix.Rlimit
	switch err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); {
	case err != nil:
		c.note(Warn, "cannot read the open-file limit: %v", err)
	case r.Cur < want:
		c.note(Warn, "the limit is %d open files, but http.max_connections needs %d: raise it (ulimit -Hn, LimitNOFILE)", r.Cur, want)
	default:
		c.note(OK, "%d open files", r.Cur)
	}
	if unix.Getrlimit(unix.RLIMIT_FSIZE, &r) == nil && r.Cur != unix.RLIM_INFINITY {
		c.note(Warn, "file size is limited to %d bytes, and a write past that fails: remove the limit (ulimit -f, LimitFSIZE)", r.Cur)
	}
	if got, err := socketBuffer(); err == nil && got < socketBufferBytes && len(c.Config.Cluster.Peers) > 0 {
		c.note(Warn, "udp buffers of %d KiB slow the traffic between nodes: sysctl -w net.core.rmem_max=%d net.core.wmem_max=%[2]d", got>>10, socketBufferBytes)
	}
}

// socketBuffer returns the buffer size that a socket gets when it asks for socketBufferBytes.
func socketBuffer() (int, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, socketBufferBytes); err != nil {
		return 0, err
	}
	return unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
}

// fileSystem warns about file systems on which fsync does not guarantee durability.
func (c *checker) fileSystem(dir string) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return
	}
	switch uint32(st.Type) {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		c.note(Warn, "%s is in memory and is lost on reboot: use a disk", dir)
	case unix.OVERLAYFS_SUPER_MAGIC:
		c.note(Warn, "%s is on a container's own file system and is lost with the container: mount a volume there", dir)
	case unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC:
		c.note(Warn, "%s is on a network file system, whose locks and fsync may be unreliable: use a block device", dir)
	}
}
