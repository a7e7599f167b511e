// Package config holds the node's settings as one value: built-in defaults, then a
// YAML or JSON file, then the environment, then flags, each layer overriding single keys;
// validated once, after the merge (CFG-1 to CFG-4). Nothing is reloaded.
package config

import (
	"os"
	"time"
)

// Config is every setting of a node.
type Config struct {
	HTTP     HTTP
	Cluster  Cluster
	Storage  Storage
	Topic    Topic
	Fanout   Fanout
	Remotes  Remotes
	SQS      SQS
	Console  Console
	Log      Log
	Metrics  Metrics
	Security Security
}

// HTTP configures the API, metrics and pprof listeners. Durations bound one request.
type HTTP struct {
	Addr                      string
	ReadTimeout               time.Duration
	WriteTimeout              time.Duration
	IdleTimeout               time.Duration
	ShutdownDelay             time.Duration // how long a stop keeps serving with /readyz at 503
	ShutdownGrace             time.Duration
	MaxConsumeWait            time.Duration // 0 = a ceiling of 30 s
	FastPath                  bool          // hot requests bypass net/http
	MaxHeaderBytes            int
	MaxConnections            int   // 0 = no cap
	MaxConsumeInFlightPerID   int   // 0 = no cap
	MaxProduceInFlightPerID   int   // 0 = no cap
	MaxBatchBodyBytesInFlight int64 // 0 = no cap
	MetricsAddr               string
	MetricsUnauthenticated    bool
	PprofAddr                 string
	LegacyClients             []string // names of clients that cannot read "payload_encoding":"json"
	TLSCertFile, TLSKeyFile   string   // PEM, of the API port: both or none
}

// TLS reports whether the API port speaks TLS.
func (h *HTTP) TLS() bool { return h.TLSCertFile != "" }

const (
	consumeWaitDefault = 20 * time.Second
	// consumeWaitShort replaces the default if the write timeout leaves no room for it, so that a
	// configuration that sets only the write timeout need not set the wait too.
	consumeWaitShort = 10 * time.Second
)

// LongestWait is the longest that a consume may wait, whether it is direct or forwarded (SRV-4).
func (h *HTTP) LongestWait() time.Duration {
	if h.MaxConsumeWait == 0 {
		return 30 * time.Second
	}
	return h.MaxConsumeWait
}

// ChangeTimeout is how long a request may wait for a change to be decided. It ends before the write
// timeout, so that the client is told if the outcome is unknown (SRV-2).
func (h *HTTP) ChangeTimeout() time.Duration {
	const margin = 2 * time.Second
	return max(h.WriteTimeout-margin, margin)
}

// Cluster is the node's identity and its Raft settings.
type Cluster struct {
	NodeID            string
	Addr              string
	AdvertiseAddr     string   // "" = this node's entry in Peers, else Addr
	Peers             []Peer   // the same on every node; none = a single node
	InitialMembers    []string // ids that may start the cluster; none = every peer
	SnapshotThreshold int
	SnapshotInterval  time.Duration
	TrailingLogs      int
	Zone              string // failure domain: replicas are placed in different zones; "" = not set
	CatchUpRate       int64  // bytes per second sent to out-of-sync replicas; 0 = unlimited
	AutoRebalance     bool   // rebalance partitions automatically while this node is the Raft leader

	// ReadySyncTimeout is how long after a start readiness waits for the node's replicas to be in sync; 0 = not at all.
	ReadySyncTimeout time.Duration
}

// Storage is what the node keeps on disk. Fields ending in MS are milliseconds.
type Storage struct {
	DataDir                string
	Codec                  string
	CompressionLevel       string
	IdleLogEvictionMS      int64 // 0 = off
	ColdRetentionWalkMS    int64 // 0 = off
	OffsetCommitIntervalMS int64
	IngressWALPrealloc     bool
	ReserveBytes           int64 // -1 = the smaller of 64 MiB and 5 % of the volume; 0 = off
}

// Topic holds the defaults for fields that a topic create leaves out.
type Topic struct {
	DefaultPartitions    int
	MaxPartitions        int
	DefaultRetentionMS   int64 // 0 = keep forever
	DefaultVisibilityMS  int64
	DefaultMaxInFlight   int
	DefaultMaxAckedAhead int
	DefaultReplicas      int // replicas of each partition
}

// Fanout bounds the batches that fan-out cursors copy.
type Fanout struct {
	MaxBatchRecords int
	MaxBatchBytes   int   // keys and payloads
	LingerMS        int64 // to fill a batch at the end of the parent's log; 0 = none
}

// Remotes restricts the addresses of remotes. No request can change it.
type Remotes struct {
	AllowedHosts    []string // hosts and *.suffix; none = any
	AllowedPorts    []int
	AllowAddresses  []string // CIDRs that may be reached although they are internal, and without TLS
	APIHopEncrypted bool     // something other than this node encrypts connections to its API
}

// Console configures the web console.
type Console struct {
	Enabled bool // serve it at /console/ on the API port
}

// Log is the node's own log.
type Log struct {
	Level  string
	Format string
}

// Metrics configures scrapes.
type Metrics struct {
	MaxBytes int // of its text; 0 = no cap
}

// Security configures authentication and TLS between nodes.
type Security struct {
	Enabled                bool
	AllowPlaintextRaft     bool // the Raft port is fenced by other means than TLS
	AllowInsecureCluster   bool // several nodes with Enabled off
	AllowDowngrade         bool // Enabled off in a cluster that was secured
	AllowLegacyClusterAuth bool // node RPC also proves the secret as older releases do
	// PEM files of Raft's mutual TLS, read once at start: all three or none.
	ClusterTLSCertFile string
	ClusterTLSKeyFile  string
	ClusterTLSCAFile   string
}

// ReserveAuto is the value of Storage.ReserveBytes that stands for the default
// share of the volume.
const ReserveAuto = -1

// Default returns the built-in settings.
func Default() Config {
	host, err := os.Hostname()
	if err != nil || host == "" {
		host = "narad"
	}
	return Config{
		HTTP: HTTP{
			Addr: ":7942", ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second,
			IdleTimeout: 2 * time.Minute, ShutdownGrace: 10 * time.Second, MaxConsumeWait: consumeWaitDefault,
			MaxHeaderBytes: 64 << 10, MaxConnections: 4096, MaxConsumeInFlightPerID: 1024,
			MaxBatchBodyBytesInFlight: 256 << 20, FastPath: true,
		},
		Cluster: Cluster{
			NodeID: host, Addr: ":7943",
			SnapshotThreshold: 8192, SnapshotInterval: 2 * time.Minute, TrailingLogs: 10240, AutoRebalance: true,
			ReadySyncTimeout: 2 * time.Minute,
		},
		Storage: Storage{
			DataDir: "data", Codec: "none", CompressionLevel: "fastest",
			IdleLogEvictionMS: 1_800_000, ColdRetentionWalkMS: 300_000, OffsetCommitIntervalMS: 1000,
			IngressWALPrealloc: true, ReserveBytes: ReserveAuto,
		},
		Topic: Topic{
			DefaultPartitions: 3, MaxPartitions: 108, DefaultRetentionMS: 604_800_000,
			DefaultVisibilityMS: 30_000, DefaultMaxInFlight: 1 << 17, DefaultMaxAckedAhead: 1 << 17, DefaultReplicas: 1,
		},
		Fanout:   Fanout{MaxBatchRecords: 4096, MaxBatchBytes: 4 << 20, LingerMS: 25},
		Remotes:  Remotes{AllowedPorts: []int{443}},
		SQS:      SQS{Enabled: true, Region: "us-east-1", AccountID: "000000000000"},
		Console:  Console{Enabled: true},
		Log:      Log{Level: "info", Format: "json"},
		Metrics:  Metrics{MaxBytes: 2_000_000},
		Security: Security{Enabled: true},
	}
}

// key is one setting: its place in the file, its variable ("" = file only), and
// the field it sets.
type key struct {
	name, env string
	field     any // *string, *int, *int64, *bool, *time.Duration, *[]string, *[]int or *[]Peer
}

func (c *Config) keys() []key {
	return []key{
		{"http.addr", "NARAD_HTTP_ADDR", &c.HTTP.Addr},
		{"http.tls_cert_file", "NARAD_HTTP_TLS_CERT_FILE", &c.HTTP.TLSCertFile},
		{"http.tls_key_file", "NARAD_HTTP_TLS_KEY_FILE", &c.HTTP.TLSKeyFile},
		{"http.read_timeout", "NARAD_HTTP_READ_TIMEOUT", &c.HTTP.ReadTimeout},
		{"http.write_timeout", "NARAD_HTTP_WRITE_TIMEOUT", &c.HTTP.WriteTimeout},
		{"http.idle_timeout", "NARAD_HTTP_IDLE_TIMEOUT", &c.HTTP.IdleTimeout},
		{"http.shutdown_delay", "NARAD_HTTP_SHUTDOWN_DELAY", &c.HTTP.ShutdownDelay},
		{"http.shutdown_grace", "NARAD_HTTP_SHUTDOWN_GRACE", &c.HTTP.ShutdownGrace},
		{"http.max_consume_wait", "NARAD_HTTP_MAX_CONSUME_WAIT", &c.HTTP.MaxConsumeWait},
		{"http.max_header_bytes", "NARAD_HTTP_MAX_HEADER_BYTES", &c.HTTP.MaxHeaderBytes},
		{"http.max_connections", "NARAD_HTTP_MAX_CONNECTIONS", &c.HTTP.MaxConnections},
		{"http.max_consume_in_flight_per_identity", "NARAD_HTTP_MAX_CONSUME_IN_FLIGHT_PER_IDENTITY", &c.HTTP.MaxConsumeInFlightPerID},
		{"http.max_produce_in_flight_per_identity", "NARAD_HTTP_MAX_PRODUCE_IN_FLIGHT_PER_IDENTITY", &c.HTTP.MaxProduceInFlightPerID},
		{"http.max_batch_body_bytes_in_flight", "NARAD_HTTP_MAX_BATCH_BODY_BYTES_IN_FLIGHT", &c.HTTP.MaxBatchBodyBytesInFlight},
		{"http.fast_path", "NARAD_HTTP_FAST_PATH", &c.HTTP.FastPath},
		{"http.metrics_addr", "NARAD_HTTP_METRICS_ADDR", &c.HTTP.MetricsAddr},
		{"http.metrics_unauthenticated", "NARAD_HTTP_METRICS_UNAUTHENTICATED", &c.HTTP.MetricsUnauthenticated},
		{"http.pprof_addr", "NARAD_HTTP_PPROF_ADDR", &c.HTTP.PprofAddr},
		{"http.legacy_clients", "NARAD_HTTP_LEGACY_CLIENTS", &c.HTTP.LegacyClients},
		{"cluster.node_id", "NARAD_NODE_ID", &c.Cluster.NodeID},
		{"cluster.addr", "NARAD_CLUSTER_ADDR", &c.Cluster.Addr},
		{"cluster.advertise_addr", "NARAD_CLUSTER_ADVERTISE_ADDR", &c.Cluster.AdvertiseAddr},
		{"cluster.peers", "NARAD_CLUSTER_PEERS", &c.Cluster.Peers},
		{"cluster.initial_members", "NARAD_CLUSTER_INITIAL_MEMBERS", &c.Cluster.InitialMembers},
		{"cluster.raft_snapshot_threshold", "NARAD_CLUSTER_RAFT_SNAPSHOT_THRESHOLD", &c.Cluster.SnapshotThreshold},
		{"cluster.raft_snapshot_interval", "NARAD_CLUSTER_RAFT_SNAPSHOT_INTERVAL", &c.Cluster.SnapshotInterval},
		{"cluster.raft_trailing_logs", "NARAD_CLUSTER_RAFT_TRAILING_LOGS", &c.Cluster.TrailingLogs},
		{"cluster.zone", "NARAD_CLUSTER_ZONE", &c.Cluster.Zone},
		{"cluster.replica_catchup_bytes_per_second", "NARAD_CLUSTER_REPLICA_CATCHUP_BYTES_PER_SECOND", &c.Cluster.CatchUpRate},
		{"cluster.auto_rebalance", "NARAD_CLUSTER_AUTO_REBALANCE", &c.Cluster.AutoRebalance},
		{"cluster.ready_sync_timeout", "NARAD_CLUSTER_READY_SYNC_TIMEOUT", &c.Cluster.ReadySyncTimeout},
		{"storage.data_dir", "NARAD_DATA_DIR", &c.Storage.DataDir},
		{"storage.codec", "", &c.Storage.Codec},
		{"storage.compression_level", "", &c.Storage.CompressionLevel},
		{"storage.idle_log_eviction_ms", "", &c.Storage.IdleLogEvictionMS},
		{"storage.cold_retention_walk_ms", "", &c.Storage.ColdRetentionWalkMS},
		{"storage.consumer_offset_commit_interval_ms", "", &c.Storage.OffsetCommitIntervalMS},
		{"storage.ingress_wal_prealloc", "", &c.Storage.IngressWALPrealloc},
		{"storage.reserve_bytes", "NARAD_STORAGE_RESERVE_BYTES", &c.Storage.ReserveBytes},
		{"topic.default_partitions", "NARAD_TOPIC_DEFAULT_PARTITIONS", &c.Topic.DefaultPartitions},
		{"topic.max_partitions", "NARAD_TOPIC_MAX_PARTITIONS", &c.Topic.MaxPartitions},
		{"topic.default_retention_age_ms", "NARAD_TOPIC_DEFAULT_RETENTION_AGE_MS", &c.Topic.DefaultRetentionMS},
		{"topic.default_visibility_timeout_ms", "NARAD_TOPIC_DEFAULT_VISIBILITY_TIMEOUT_MS", &c.Topic.DefaultVisibilityMS},
		{"topic.default_max_in_flight_per_partition", "NARAD_TOPIC_DEFAULT_MAX_IN_FLIGHT_PER_PARTITION", &c.Topic.DefaultMaxInFlight},
		{"topic.default_max_acked_ahead_per_partition", "NARAD_TOPIC_DEFAULT_MAX_ACKED_AHEAD_PER_PARTITION", &c.Topic.DefaultMaxAckedAhead},
		{"topic.default_replicas", "NARAD_TOPIC_DEFAULT_REPLICAS", &c.Topic.DefaultReplicas},
		{"fanout.max_batch_records", "NARAD_FANOUT_MAX_BATCH_RECORDS", &c.Fanout.MaxBatchRecords},
		{"fanout.max_batch_bytes", "NARAD_FANOUT_MAX_BATCH_BYTES", &c.Fanout.MaxBatchBytes},
		{"fanout.linger_ms", "NARAD_FANOUT_LINGER_MS", &c.Fanout.LingerMS},
		{"remotes.allowed_hosts", "NARAD_REMOTES_ALLOWED_HOSTS", &c.Remotes.AllowedHosts},
		{"remotes.allowed_ports", "NARAD_REMOTES_ALLOWED_PORTS", &c.Remotes.AllowedPorts},
		{"remotes.allow_addresses", "NARAD_REMOTES_ALLOW_ADDRESSES", &c.Remotes.AllowAddresses},
		{"remotes.api_hop_encrypted", "NARAD_REMOTES_API_HOP_ENCRYPTED", &c.Remotes.APIHopEncrypted},
		{"sqs.enabled", "NARAD_SQS_ENABLED", &c.SQS.Enabled},
		{"sqs.public_url", "NARAD_SQS_PUBLIC_URL", &c.SQS.PublicURL},
		{"sqs.region", "NARAD_SQS_REGION", &c.SQS.Region},
		{"sqs.account_id", "NARAD_SQS_ACCOUNT_ID", &c.SQS.AccountID},
		{"console.enabled", "NARAD_CONSOLE_ENABLED", &c.Console.Enabled},
		{"log.level", "NARAD_LOG_LEVEL", &c.Log.Level},
		{"log.format", "NARAD_LOG_FORMAT", &c.Log.Format},
		{"metrics.max_bytes", "NARAD_METRICS_MAX_BYTES", &c.Metrics.MaxBytes},
		{"security.enabled", "NARAD_SECURITY_ENABLED", &c.Security.Enabled},
		{"security.cluster_tls_cert_file", "NARAD_CLUSTER_TLS_CERT_FILE", &c.Security.ClusterTLSCertFile},
		{"security.cluster_tls_key_file", "NARAD_CLUSTER_TLS_KEY_FILE", &c.Security.ClusterTLSKeyFile},
		{"security.cluster_tls_ca_file", "NARAD_CLUSTER_TLS_CA_FILE", &c.Security.ClusterTLSCAFile},
		{"security.allow_plaintext_raft", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT", &c.Security.AllowPlaintextRaft},
		{"security.allow_insecure_cluster", "NARAD_SECURITY_ALLOW_INSECURE_CLUSTER", &c.Security.AllowInsecureCluster},
		{"security.allow_downgrade", "NARAD_SECURITY_ALLOW_DOWNGRADE", &c.Security.AllowDowngrade},
		{"security.allow_legacy_cluster_auth", "NARAD_SECURITY_ALLOW_LEGACY_CLUSTER_AUTH", &c.Security.AllowLegacyClusterAuth},
	}
}
