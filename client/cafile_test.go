package client

import (
	"encoding/binary"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

func TestCAFileEncodingsAndSize(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	wide := func(order binary.AppendByteOrder, text string) string {
		var b []byte
		for _, u := range utf16.Encode([]rune(text)) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
	full := ca + strings.Repeat("\n", caFileBytesMax-len(ca))
	for name, tc := range map[string]struct{ content, problem string }{
		"UTF-8 BOM":    {content: "\ufeff" + ca},
		"concatenated": {content: "# Z\u00fcrich\n\ufeff" + ca},
		"UTF-16LE":     {content: wide(binary.LittleEndian, "\ufeff"+strings.ReplaceAll(ca, "\n", "\r\n"))},
		"UTF-16BE":     {content: wide(binary.BigEndian, "\ufeff# \u8bc1\u4e66\n"+ca)},
		"CR":           {content: strings.ReplaceAll(ca, "\n", "\r")},
		"at the limit": {content: full},
		"too large":    {full + "\n", "ca.pem is larger than 4 MiB"},
		"DER":          {string(s.Certificate().Raw), "ca.pem holds no certificate in PEM form"},
	} {
		path := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(path, []byte(tc.content), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := New(s.URL, WithCAFile(path))
		if err == nil {
			err = c.Ping(t.Context(), s.URL)
			c.Close()
		}
		if (err == nil) != (tc.problem == "") || err != nil && !strings.Contains(err.Error(), tc.problem) {
			t.Errorf("%s: %v, want %q", name, err, tc.problem)
		}
	}
}

func FuzzPlainPEM(f *testing.F) {
	f.Add([]byte("\xff\xfe-\x00\r\x00\n\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		plain := string(plainPEM(b))
		if again := string(plainPEM([]byte(plain))); again != plain || strings.ContainsAny(plain, "\x00\r\ufeff") {
			t.Errorf("%q, and then %q", plain, again)
		}
	})
}
