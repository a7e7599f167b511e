package lint

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

const modulePath = "github.com/narad-mq/narad"

// floor is the place of a package in the house: it imports from lower floors only,
// and what also lists.
type floor struct {
	level int
	also  []string
}

// floors orders the packages, by directory. It refines the groups of ARCHITECTURE.md.
var floors = map[string]floor{
	"cmd/narad": {level: 8, also: []string{"client"}},

	"internal/node/node":            {level: 7},
	"cmd/narad/internal/devcluster": {level: 7},
	"cmd/narad/internal/loadgen":    {level: 7, also: []string{"client"}},

	"internal/node/preflight": {level: 6},
	"internal/node/migrate":   {level: 6},
	"internal/api/httpapi":    {level: 6, also: []string{"internal/service/admin", "internal/service/queue"}},
	"internal/api/console":    {level: 6},
	"internal/api/sqsapi":     {level: 6, also: []string{"internal/service/admin", "internal/service/queue"}},
	"internal/service/admin":  {level: 6},
	"internal/service/queue":  {level: 6},

	"internal/queue/router":       {level: 5},
	"internal/service/request":    {level: 5},
	"internal/service/topics":     {level: 5},
	"internal/cluster/controller": {level: 5},
	"internal/cluster/membership": {level: 5},
	"internal/queue/fanout":       {level: 5},
	"internal/node/backup":        {level: 5, also: []string{"internal/queue/fanout"}},
	"internal/queue/redrive":      {level: 5},
	"internal/queue/reclaim":      {level: 5},
	"internal/queue/stats":        {level: 5},

	"internal/service/sqsqueue": {level: 4},
	"internal/remote/sender":    {level: 4, also: []string{"internal/remote/remote"}},
	"internal/queue/broker":     {level: 4},
	"internal/queue/deadletter": {level: 4},
	"internal/queue/ingress":    {level: 4},
	"internal/remote/remote":    {level: 4},

	"internal/queue/partition":   {level: 3, also: []string{"internal/queue/replica", "internal/queue/dedup"}},
	"internal/queue/commit":      {level: 3, also: []string{"internal/cluster/peer"}},
	"internal/queue/dedup":       {level: 3},
	"internal/queue/replica":     {level: 3, also: []string{"internal/cluster/peer"}},
	"internal/cluster/metastore": {level: 3},
	"internal/cluster/peer":      {level: 3},

	"internal/cluster/replicaset": {level: 2},
	"internal/storage/wal":        {level: 2},
	"internal/storage/commitlog":  {level: 2},
	"internal/queue/schedule":     {level: 2},
	"internal/queue/lease":        {level: 2},
	"internal/storage/position":   {level: 2, also: []string{"internal/storage/deliveries"}},
	"internal/storage/deliveries": {level: 2},
	"internal/base/schema":        {level: 2},
	"internal/base/access":        {level: 2},
	"internal/cluster/noderpc":    {level: 2},
	"internal/cluster/raftnet":    {level: 2},
	"internal/cluster/catalog":    {level: 2, also: []string{"internal/cluster/boltfile"}},
	"internal/cluster/boltfile":   {level: 2},

	"internal/api/httpserver": {level: 2},
	"internal/api/sigv4":      {level: 2},

	"internal/storage/identity": {level: 2},
	"internal/storage/datadir":  {level: 2},
	"internal/storage/trash":    {level: 2},

	"internal/base/bitset":    {level: 1},
	"internal/base/memory":    {level: 1},
	"internal/base/model":     {level: 1},
	"internal/storage/disk":   {level: 1},
	"internal/base/rawjson":   {level: 1},
	"internal/base/clock":     {level: 1},
	"internal/base/workers":   {level: 1},
	"internal/base/userfile":  {level: 1},
	"internal/base/seal":      {level: 1, also: []string{"internal/base/model"}},
	"internal/base/config":    {level: 1, also: []string{"internal/base/model", "internal/base/userfile"}},
	"internal/base/telemetry": {level: 1, also: []string{"internal/base/clock"}},
}

// beside are the directories that stand beside the house. What is in them may
// import anything, unless a rule below says otherwise; of the house, only tests may
// import testutil, disktest and clocktest of internal/testing, and nothing else of these.
var beside = []string{"client", "bench", "examples", "tests", "internal/testing/testutil", "internal/testing/disktest", "internal/testing/clocktest", "internal/testing/lint", "internal/deps"}

// groups are the folders of internal, lowest first. A package imports only from its own group and lower ones.
var groups = []string{"base", "storage", "cluster", "remote", "queue", "service", "api", "node"}

// groupOf returns the rank of a directory's group. The command ranks highest; other directories outside
// the groups rank lowest, because other rules cover them.
func groupOf(dir string) int {
	if strings.HasPrefix(dir, "cmd/") {
		return len(groups)
	}
	return slices.IndexFunc(groups, func(g string) bool { return strings.HasPrefix(dir, "internal/"+g+"/") })
}

func isBeside(dir string) bool {
	for _, b := range beside {
		if dir == b || strings.HasPrefix(dir, b+"/") {
			return true
		}
	}
	return false
}

// checkImports holds the tree against the table.
func checkImports(files []*source) []finding {
	var out []finding
	for _, f := range files {
		from, known := floors[f.dir()]
		if !known && !isBeside(f.dir()) && f.dir() != "." {
			out = append(out, f.at(f.ast.Package, "package %s stands on no floor: give it its place in ARCHITECTURE.md and in floors (internal/testing/lint/floors_test.go)", f.dir()))
			continue
		}
		for _, spec := range f.ast.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				continue
			}
			to, ours := strings.CutPrefix(name, modulePath+"/")
			if !ours || to == f.dir() {
				continue
			}
			if why := refuseImport(f, from, to); why != "" {
				out = append(out, f.at(spec.Pos(), "%s", why))
			}
		}
	}
	return out
}

func refuseImport(f *source, from floor, to string) string {
	switch {
	case f.dir() == "client" && !f.test():
		return "client is a public package of its own: it imports nothing of this module; copy the few lines you need"
	case to == "internal/testing/testutil" || to == "internal/testing/disktest" || to == "internal/testing/clocktest":
		if f.test() || isBeside(f.dir()) {
			return ""
		}
		return "only tests import " + to + ": move what product code needs to the package that owns it"
	case isBeside(f.dir()):
		return ""
	case groupOf(to) > groupOf(f.dir()):
		return fmt.Sprintf("%s imports %s, which is in a higher group: see the layers in ARCHITECTURE.md", f.dir(), to)
	case slices.Contains(from.also, to):
		return ""
	case isBeside(to):
		return fmt.Sprintf("%s imports %s, which stands beside the house: nothing of the house stands on it", f.dir(), to)
	}
	target, known := floors[to]
	if !known {
		return fmt.Sprintf("%s imports %s, which has no floor: add it to floors (internal/testing/lint/floors_test.go)", f.dir(), to)
	}
	if target.level < from.level {
		return ""
	}
	return fmt.Sprintf("%s (floor %d) imports %s (floor %d): declare the interface you need in %s and have internal/node/node pass the value in, or move the shared part to a lower floor",
		f.dir(), from.level, to, target.level, path.Base(f.dir()))
}
