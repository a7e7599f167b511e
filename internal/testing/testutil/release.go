package testutil

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// The released commits, by the data format that they write.
const (
	ReleaseFormat1 = "15b7100"
	ReleaseFormat2 = "bb7354d"
)

// ReleaseSource is ExportRelease for a test.
func ReleaseSource(t testing.TB, commit string) string {
	t.Helper()
	dir, err := ExportRelease(commit)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// ReleaseBinary is BuildRelease for a test.
func ReleaseBinary(t testing.TB, commit string) string {
	t.Helper()
	bin, err := BuildRelease(commit)
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// ExportRelease returns a directory with the files of a commit from the git history. The
// directory is in the user's cache and other test processes share it: do not write to it.
func ExportRelease(commit string) (string, error) {
	hash, err := output(exec.Command("git", "rev-parse", "--verify", commit+"^{commit}"))
	if err != nil {
		return "", fmt.Errorf("this test needs commit %s from the git history; in a shallow clone, run `git fetch --unshallow`: %w", commit, err)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	return cached(filepath.Join(cache, "narad-test", "releases", hash, "src"), func(dir string) error {
		root, err := output(exec.Command("git", "rev-parse", "--show-toplevel"))
		if err != nil {
			return err
		}
		archive := dir + ".tar"
		if _, err := output(exec.Command("git", "-C", root, "archive", "-o", archive, hash)); err != nil {
			return err
		}
		if err := os.Mkdir(dir, 0o750); err != nil {
			return err
		}
		_, err = output(exec.Command("tar", "-xf", archive, "-C", dir))
		return err
	})
}

// BuildRelease returns the path of the narad command of a commit from the git history, and builds
// it unless the user's cache has it. The first build may download modules, so a suite that leaves
// the network calls BuildRelease before it does.
func BuildRelease(commit string) (string, error) {
	src, err := ExportRelease(commit)
	if err != nil {
		return "", err
	}
	platform := strings.Join([]string{runtime.Version(), runtime.GOOS, runtime.GOARCH}, "-")
	return cached(filepath.Join(filepath.Dir(src), platform, "narad"), func(bin string) error {
		build := exec.Command("go", "build", "-buildvcs=false", "-o", bin, "./cmd/narad")
		build.Dir, build.Env = src, append(os.Environ(), "GOWORK=off")
		if _, err := output(build); err != nil {
			return fmt.Errorf("build commit %s (without a network, first run `go mod download` in %s): %w", commit, src, err)
		}
		return nil
	})
}

// cached returns path, and has create make it first if it is missing. create works under a
// temporary name that is then renamed, so a concurrent caller sees all of the result or none.
func cached(path string, create func(tmp string) error) (string, error) {
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return "", err
	}
	scratch, err := os.MkdirTemp(filepath.Dir(path), "tmp-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch)
	tmp := filepath.Join(scratch, filepath.Base(path))
	if err := create(tmp); err != nil {
		return "", err
	}
	if err := os.Rename(tmp, path); err != nil {
		if _, statErr := os.Stat(path); statErr != nil { // otherwise another caller was first
			return "", err
		}
	}
	return path, nil
}

// output runs cmd and returns its trimmed standard output. An error includes the standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(bytes.TrimSpace(out)), nil
}
