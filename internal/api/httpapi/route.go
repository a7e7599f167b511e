package httpapi

import (
	"net/url"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/service/topics"
)

// route is a row of the table of routes.
type route struct {
	method string // GET takes HEAD as well
	path   string // each {name} stands for one segment
	op     string // names the operation in log lines and in the text of its 500 (E-500)
	handle func(*API, *call, *Backends) error
	params []string // the query parameters that the handler reads; see checkParams for the others
	body   bodyKind
	strict bool // no parameter is ignored: the route would destroy or skip more messages than was meant (BODY-9)
	noHead bool // the handler rejects HEAD, after its other checks
	ops    bool // about the process itself: served from its start, with nil Backends, and on the metrics listener too

	anonymous bool // also served without an Authorization header, with a nil caller
}

const metricsPath = "/metrics"

// routes is the table. Matching goes from the top: the most frequent routes come first.
var routes = [...]route{
	{method: "POST", path: "/v1/topics/{topic}/produce", op: "produce", handle: (*API).produce, params: []string{"key", "partition", "committed", "idempotency_key", "ttl", "delay", "deliver_at"}, body: messageBody},
	{method: "GET", path: "/v1/topics/{topic}/consume", op: "consume", handle: (*API).consume, noHead: true, params: []string{"wait", "partition", "offset", "max", "since", "lease", "visibility_timeout", "ack", "stream", "window"}},
	{method: "POST", path: "/v1/topics/{topic}/ack", op: "ack", handle: (*API).ack, params: []string{"receipt_handle", "extend", "lease", "visibility_timeout", "retry_after", "reason", "dead"}, body: jsonBody},
	{method: "POST", path: "/v1/topics/{topic}/produce/batch", op: "produce", handle: (*API).produceBatch, params: []string{"key", "partition", "committed", "idempotency_key"}, body: messageBody},
	{method: "POST", path: "/v1/topics/{topic}/nack", op: "nack", handle: (*API).nack, params: []string{"receipt_handle", "retry_after", "reason", "dead"}, body: jsonBody},
	{method: "POST", path: "/v1/topics/{topic}/extend", op: "extend", handle: (*API).extend, params: []string{"receipt_handle", "lease", "visibility_timeout"}, body: jsonBody},

	{method: "POST", path: "/v1/topics", op: "create topic", handle: (*API).createTopic, body: jsonBody},
	{method: "GET", path: "/v1/topics", op: "list topics", handle: (*API).listTopics, params: []string{"limit", "page_token", "messages"}},
	{method: "GET", path: "/v1/topics/{topic}", op: "get topic", handle: (*API).getTopic, params: []string{"partition"}},
	{method: "PATCH", path: "/v1/topics/{topic}", op: "alter topic", handle: (*API).alterTopic, body: jsonBody},
	{method: "DELETE", path: "/v1/topics/{topic}", op: "delete topic", handle: (*API).deleteTopic, params: []string{"force"}, strict: true},
	{method: "GET", path: "/v1/stats", op: "get stats", handle: (*API).getStats, params: []string{"search", "filter", "sort", "order", "limit", "offset"}},
	{method: "GET", path: "/v1/topics/{topic}/stats", op: "get topic stats", handle: (*API).getTopicStats},
	{method: "GET", path: "/v1/topics/{topic}/schema", op: "get schema", handle: (*API).getSchema},
	{method: "GET", path: "/v1/topics/{topic}/messages", op: "peek", handle: (*API).peek, params: []string{"state", "after", "limit", "preview_bytes", "partition"}},
	{method: "DELETE", path: "/v1/topics/{topic}/messages", op: "cancel", handle: (*API).cancel, params: []string{"idempotency_key", "key"}, strict: true},
	{method: "GET", path: "/v1/topics/{topic}/offsets", op: "find offsets", handle: (*API).offsets, params: []string{"at", "partition"}},
	{method: "GET", path: "/v1/topics/{topic}/replay", op: "replay", handle: (*API).replayBatch, params: []string{"partition", "offset", "max"}},
	{method: "POST", path: "/v1/topics/{topic}/purge", op: "purge", handle: (*API).purge, params: []string{"storage", "acked_only", "leased", "partition"}, strict: true},
	{method: "POST", path: "/v1/topics/{topic}/seek", op: "seek", handle: (*API).seek, params: []string{"partition"}, body: jsonBody, strict: true},
	{method: "POST", path: "/v1/topics/{topic}/redrive", op: "start redrive", handle: (*API).startRedrive, body: jsonBody, strict: true},
	{method: "GET", path: "/v1/topics/{topic}/redrive", op: "get redrive", handle: (*API).getRedrive},
	{method: "DELETE", path: "/v1/topics/{topic}/redrive", op: "cancel redrive", handle: (*API).cancelRedrive, params: []string{"id"}, strict: true},
	{method: "POST", path: "/v1/topics/{parent}/children", op: "attach child", handle: (*API).attachChild, body: jsonBody},
	{method: "GET", path: "/v1/topics/{parent}/children", op: "list children", handle: (*API).listChildren, params: []string{"partitions", "confirmed"}},
	{method: "DELETE", path: "/v1/topics/{parent}/children/{child}", op: "detach child", handle: (*API).detachChild, params: []string{"force"}},
	{method: "POST", path: "/v1/topics/{parent}/children/{child}/pause", op: "pause child", handle: changeRemoteChild[topics.Pause], body: jsonBody},
	{method: "POST", path: "/v1/topics/{parent}/children/{child}/resume", op: "resume child", handle: changeRemoteChild[topics.Resume], body: jsonBody},
	{method: "POST", path: "/v1/topics/{parent}/children/{child}/skip", op: "skip record", handle: changeRemoteChild[topics.Skip], body: jsonBody},

	{method: "POST", path: "/v1/users", op: "create user", handle: (*API).createUser, body: jsonBody},
	{method: "GET", path: "/v1/users", op: "list users", handle: (*API).listUsers},
	{method: "GET", path: "/v1/users/{username}", op: "get user", handle: (*API).getUser},
	{method: "DELETE", path: "/v1/users/{username}", op: "delete user", handle: (*API).deleteUser},
	{method: "PUT", path: "/v1/users/{username}/grants", op: "set grants", handle: (*API).setGrants, body: jsonBody},
	{method: "PUT", path: "/v1/users/{username}/password", op: "set password", handle: (*API).setPassword, body: jsonBody},
	{method: "POST", path: "/v1/users/{username}/access-keys", op: "create access key", handle: (*API).createAccessKey, body: jsonBody},
	{method: "GET", path: "/v1/users/{username}/access-keys", op: "list access keys", handle: (*API).listAccessKeys},
	{method: "DELETE", path: "/v1/users/{username}/access-keys/{id}", op: "delete access key", handle: (*API).deleteAccessKey},

	{method: "GET", path: "/v1/session", op: "get session", handle: (*API).getSession, anonymous: true},
	{method: "POST", path: "/v1/session", op: "sign in", handle: (*API).signIn},
	{method: "DELETE", path: "/v1/session", op: "sign out", handle: (*API).signOut},

	{method: "POST", path: "/v1/remotes", op: "create remote", handle: (*API).createRemote, body: jsonBody},
	{method: "GET", path: "/v1/remotes", op: "list remotes", handle: (*API).listRemotes, params: []string{"nodes"}},
	{method: "GET", path: "/v1/remotes/{name}", op: "get remote", handle: (*API).getRemote, params: []string{"nodes"}},
	{method: "PATCH", path: "/v1/remotes/{name}", op: "update remote", handle: (*API).updateRemote, body: jsonBody},
	{method: "DELETE", path: "/v1/remotes/{name}", op: "delete remote", handle: (*API).deleteRemote, params: []string{"force"}},
	{method: "POST", path: "/v1/remotes/{name}/test", op: "test remote", handle: (*API).testRemote, body: jsonBody},
	{method: "POST", path: "/v1/cluster/reencrypt-remotes", op: "re-encrypt remotes", handle: (*API).reencryptRemotes},

	{method: "GET", path: "/v1/cluster/members", op: "list members", handle: (*API).listMembers, params: []string{"detail"}},
	{method: "POST", path: "/v1/cluster/members/{id}/forget", op: "forget server", handle: (*API).forgetServer},
	{method: "POST", path: "/v1/cluster/members/{id}/decommission", op: "decommission", handle: (*API).decommission, params: []string{"dry_run", "accept_loss"}},
	{method: "DELETE", path: "/v1/cluster/members/{id}/decommission", op: "abort decommission", handle: (*API).abortDecommission},
	{method: "POST", path: "/v1/cluster/backup", op: "backup", handle: (*API).backup, params: []string{"without"}},
	{method: "GET", path: "/v1/cluster/moves", op: "list moves", handle: (*API).listMoves, params: []string{"detail"}},
	{method: "GET", path: "/v1/cluster/partitions", op: "list partitions", handle: (*API).listPartitions, params: []string{"limit", "page_token"}},
	{method: "POST", path: "/v1/cluster/partitions/{topic}/{partition}/recover", op: "change partition", handle: (*API).recoverPartition, params: []string{"from", "accept_loss"}},
	{method: "POST", path: "/v1/cluster/moves/{topic}/{partition}/abort", op: "change partition", handle: (*API).abortMove},
	{method: "POST", path: "/v1/cluster/rebalance", op: "rebalance", handle: (*API).rebalance, params: []string{"dry_run"}},
	{method: "GET", path: "/v1/openapi.yaml", op: "api description", handle: (*API).describeAPI},

	{method: "GET", path: "/healthz", op: "health check", handle: (*API).healthz, ops: true},
	{method: "GET", path: "/readyz", op: "readiness check", handle: (*API).readyz, ops: true},
	{method: "GET", path: "/metrics", op: "metrics", handle: (*API).scrapeMetrics, ops: true},
}

// unmatched is the route of requests that have none.
var unmatched = route{path: "unmatched", op: "request"}

// label is the route label of the HTTP metrics.
func (r *route) label() string { return strings.TrimSpace(r.method + " " + r.path) }

// takes reports whether the route serves a method.
func (r *route) takes(method string) bool {
	return method == r.method || method == "HEAD" && r.method == "GET"
}

// match compares a raw path with the route's and returns the values of its {name}
// segments. Only exact, clean paths match: an empty, "." or ".." segment or a trailing slash
// names nothing, and nothing is ever redirected. A name is percent-decoded after the path
// was split, so that an encoded slash stays within it.
func (r *route) match(path string) (names [2]string, ok bool) {
	pattern := r.path
	for i := 0; ; i++ {
		fixed, rest, more := strings.Cut(pattern, "{")
		if !more {
			return names, path == fixed
		}
		if path, ok = strings.CutPrefix(path, fixed); !ok {
			return names, false
		}
		name := path
		if end := strings.IndexByte(path, '/'); end >= 0 {
			name = path[:end]
		}
		if name == "" || name == "." || name == ".." {
			return names, false
		}
		var err error
		if names[i], err = url.PathUnescape(name); err != nil {
			return names, false
		}
		path = path[len(name):]
		_, pattern, _ = strings.Cut(rest, "}")
	}
}

// resolve finds the route of a request and the names in its path. For an unsupported method it
// returns another route of the path, and for an unknown path nil.
func resolve(method, path string) (found *route, names [2]string) {
	for i := range routes {
		r := &routes[i]
		if n, ok := r.match(path); ok {
			found, names = r, n
			if r.takes(method) {
				break
			}
		}
	}
	return found, names
}

// allowed returns the Allow header of a path.
func allowed(path string) string {
	var methods []string
	for i := range routes {
		r := &routes[i]
		if _, ok := r.match(path); !ok {
			continue
		}
		methods = append(methods, r.method)
		if r.takes("HEAD") && !r.noHead {
			methods = append(methods, "HEAD")
		}
	}
	slices.Sort(methods)
	return strings.Join(methods, ", ")
}
