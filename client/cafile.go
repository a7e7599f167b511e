package client

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"slices"
	"unicode/utf8"
)

// caFileBytesMax bounds a CA file. A system's whole bundle is about 200 KiB, twice that in UTF-16.
const caFileBytesMax = 4 << 20

// loadCAFile adds the certificates of WithCAFile to the TLS settings.
func (o *options) loadCAFile() error {
	if o.caFile == nil {
		return nil
	}
	if o.tls = o.tls.Clone(); o.tls == nil {
		o.tls = &tls.Config{}
	}
	if *o.caFile == "" {
		return nil
	}
	bundle, err := readCAFile(*o.caFile)
	if err != nil {
		return fmt.Errorf("narad client: CA file: %w", err)
	}
	o.tls.RootCAs = x509.NewCertPool()
	if !o.tls.RootCAs.AppendCertsFromPEM(plainPEM(bundle)) {
		return fmt.Errorf("narad client: CA file %s holds no certificate in PEM form", *o.caFile)
	}
	return nil
}

func readCAFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, caFileBytesMax+1))
	if len(b) > caFileBytesMax {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, caFileBytesMax>>20)
	}
	return b, err
}

// plainPEM converts PEM text as editors save it to what encoding/pem reads, and overwrites b. PEM
// blocks are ASCII, so dropping NUL and non-ASCII bytes decodes UTF-16 of either byte order and
// removes byte order marks, also those in the middle of concatenated files. Only the text between
// the blocks, which is ignored, can be garbled by that.
func plainPEM(b []byte) []byte {
	b = slices.DeleteFunc(b, func(c byte) bool { return c == 0 || c >= utf8.RuneSelf })
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n"))
}
