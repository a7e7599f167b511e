package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// loadNamed loads content from a file of that name, and returns the error without the directory.
func loadNamed(t *testing.T, name, content string) (Config, string) {
	t.Helper()
	dir := t.TempDir() + "/"
	if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := LoadFile(dir+name, noEnv)
	if err != nil {
		return c, strings.ReplaceAll(err.Error(), "config: "+dir, "")
	}
	return c, ""
}

func TestINP2YAMLAndJSONGiveTheSameSettings(t *testing.T) {
	const inJSON = `{"topic": {"default_partitions": 10.0}, "storage": {"data_dir": "\/d"}, "security": {"enabled": false},
		"cluster": {"node_id": "1", "initial_members": ["1"], "peers": [{"id": "1", "addr": "h:1", "api_port": 80}, {"id": "b", "addr": "h:2", "api_port": null}]}}`
	const inYAML = `# a node
---
topic:
  default_partitions: 010 # ten
storage.data_dir: /d
log:
  # level: debug
security: {enabled: no}
cluster:
  node_id: &self 1
  initial_members: [*self]
  peers:
    - {id: *self, addr: "h:1", api_port: 080}
    - id: b
      addr: h:2
---
`
	want := Default()
	want.Topic.DefaultPartitions, want.Storage.DataDir, want.Security.Enabled = 10, "/d", false
	want.Cluster.NodeID, want.Cluster.InitialMembers = "1", []string{"1"}
	want.Cluster.Peers = []Peer{{"1", "h:1", "h:80"}, {"b", "h:2", ""}}
	for _, text := range []string{inJSON, inYAML} {
		windows := strings.ReplaceAll(text, "\n", "\r\n")
		inUTF16 := "\xff\xfe" + strings.Join(strings.Split(windows, ""), "\x00") + "\x00"
		for _, saved := range []string{text, "\ufeff" + windows, inUTF16} {
			for _, name := range []string{"c.json", "c.yaml", "c"} {
				if got, err := loadNamed(t, name, saved); err != "" || !reflect.DeepEqual(got, want) {
					t.Errorf("%s with %.20q: %s\n got %+v\nwant %+v", name, saved, err, got, want)
				}
			}
		}
	}
}

func TestINP2ErrorsNameFileLineAndCause(t *testing.T) {
	for _, tc := range []struct{ name, content, want string }{
		{"c.toml", "# ours\n[http]\naddr = \":1\"\n", "c.toml: the config file must be YAML or JSON"},
		{"c.env", "NARAD_DATA_DIR=d\n", "c.env: the config file must be YAML or JSON"},
		{"c.json", "\n", "c.json: the config file is empty"},
		{"c.json", "{\n  \"log\": {},\n  \"storage\": {\"codec\": \"zstd\",}\n}\n", "c.json:3: trailing comma"},
		{"c.json", "// ours\n{}", "c.json:1: JSON does not allow comments"},
		{"c.json", "{\"http\":\n{\"adress\": \":1\"}}", "c.json:2: unknown setting http.adress; did you mean http.addr?"},
		{"c.yaml", "data-dir: d\nlog:\n  colour: true\n",
			"c.yaml:1: unknown setting data-dir; did you mean storage.data_dir?\nc.yaml:3: unknown setting log.colour"},
		{"c.yaml", "http:\n  maxConnections: 1\n", "c.yaml:2: unknown setting http.maxConnections; did you mean http.max_connections?"},
		{"c.yaml", "log:\n  \"\\e[2J\": 1\n", `c.yaml:2: unknown setting "log.\x1b[2J"`},
		{"c.yaml", "log:\n\tlevel: info\n", "c.yaml:2: YAML must be indented with spaces, not tabs"},
		{"c.yaml", "http: {}\nlog:\n  level: info\n  format: text\n x: 1\n\n", "c.yaml:5: invalid YAML: did not find expected key"},
		{"c.yaml", "log: {}\n---\nhttp: {}\n", "c.yaml:2: a second YAML document begins here; the config file must have only one"},
		{"c.yaml", "log.level: info\nlog:\n  level: warn\n", "c.yaml:3: log.level is given twice"},
		{"c.yaml", "log:\n  level:\u00a0info\n  format: text\n", "c.yaml:3: invalid YAML: mapping values are not allowed in this context; line 2 has a no-break space"},
		{"c.yaml", "topic:\n  max_partitions: 4.000\n", `c.yaml:2: topic.max_partitions: "4.000" is not a whole number`},
		{"c.yaml", "log: debug\n", "c.yaml:1: log must be a block of settings"},
		{"c.yaml", "security:\n  enabled: maybe\n", `c.yaml:2: security.enabled: "maybe" is not true or false`},
		{"c.yaml", "cluster:\n  peers: &p [*p]\n", "c.yaml:2: cluster.peers: item 1: want a block with id, addr and optionally api_port"},
	} {
		if _, got := loadNamed(t, tc.name, tc.content); got != tc.want {
			t.Errorf("%q:\n got %q\nwant %q", tc.content, got, tc.want)
		}
	}
	if _, got := loadNamed(t, "c.yaml", strings.Repeat("x: 1\n", 2*fileProblemsMax)); strings.Count(got, "\n")+1 != fileProblemsMax {
		t.Errorf("want %d problems:\n%s", fileProblemsMax, got)
	}
}

func TestSimilarVariable(t *testing.T) {
	for name, want := range map[string]string{"NARAD_DATADIR": "NARAD_DATA_DIR", "NARAD_PASSWORD": "NARAD_PASS", "NARAD_XYZ": ""} {
		if got := SimilarVariable(name, "NARAD_PASS"); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
