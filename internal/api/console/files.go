package console

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"path"
	"strings"
)

//go:embed web
var embedded embed.FS

const webDir = "web"

// contentTypes lists the kinds of file that are served. Package mime is not used, because its results depend on the
// host's configuration, and a browser does not run a module of the wrong type.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".json": "application/json",
	".svg":  "image/svg+xml",
	".png":  "image/png",
}

// file is one file of the console, ready to be sent.
type file struct {
	content     []byte
	contentType string
	etag        string // derived from the content, so it is the same on every node of a release
}

// loadFiles returns the files to serve by their path below webDir.
func loadFiles(fsys fs.FS) (map[string]file, error) {
	files := map[string]file{}
	err := fs.WalkDir(fsys, webDir, func(name string, entry fs.DirEntry, err error) error {
		contentType := contentTypes[path.Ext(name)]
		if err != nil || entry.IsDir() || contentType == "" {
			return err
		}
		content, err := fs.ReadFile(fsys, name)
		if err != nil {
			return err
		}
		sum := sha256.Sum256(content)
		files[strings.TrimPrefix(name, webDir+"/")] = file{content: content, contentType: contentType, etag: fmt.Sprintf(`"%x"`, sum[:12])}
		return nil
	})
	return files, err
}
