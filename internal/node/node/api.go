package node

import (
	"context"

	"github.com/narad-mq/narad/internal/api/console"
	"github.com/narad-mq/narad/internal/api/httpapi"
	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/api/sqsapi"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/controller"
	"github.com/narad-mq/narad/internal/queue/reclaim"
	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/topics"
	"github.com/narad-mq/narad/internal/storage/disk"
)

func (n *Node) listen(context.Context) error {
	registerProcess(n.reg, n.build)
	n.memory.Register(n.reg)
	n.api = httpapi.New(httpapi.Options{
		Config: n.cfg.HTTP, Secured: n.cfg.Security.Enabled, Clock: n.clk, Logger: n.log, Registry: n.reg,
		Metrics: telemetry.NewBudget(n.reg, n.cfg.Metrics.MaxBytes), Starting: n.starting,
	})
	n.sqs = sqsapi.New(sqsapi.Options{
		Config: n.cfg.SQS, Secured: n.cfg.Security.Enabled, Clock: n.clk, Logger: n.log, Registry: n.reg,
		ClusterSecret: n.secrets.Cluster, PreviousSecret: n.secrets.PreviousCluster,
	})
	if err := n.setClusterSecret(); err != nil {
		return err
	}
	cert, err := n.loadCertificate()
	if err != nil {
		return err
	}
	n.listeners = &listeners{log: n.log, clock: n.clk, reg: n.reg, fail: n.fail, cert: cert}
	port := apiPort{API: n.api, sqs: n.sqs}
	if n.cfg.Console.Enabled {
		port.console = console.New()
	}
	return n.listeners.open(port, n.cfg.HTTP, n.listenRPC)
}

// loadCertificate returns the API port's certificate, or nil without TLS.
func (n *Node) loadCertificate() (*httpserver.Certificate, error) {
	if n.cfg.PasswordsInTheClear() {
		n.log.Warn("the API has no TLS, so passwords and messages cross the network unencrypted: "+
			"set http.tls_cert_file and http.tls_key_file, or terminate TLS in front of the node", "addr", n.cfg.HTTP.Addr)
	}
	if !n.cfg.HTTP.TLS() {
		return nil, nil
	}
	cert, err := httpserver.LoadCertificate(n.cfg.HTTP, n.clk, n.log)
	if err != nil {
		return nil, err
	}
	return cert, n.reg.Register(telemetry.GaugeFunc("narad_http_tls_cert_not_after_seconds", "Unix time at which the certificate of the API port expires.",
		func() float64 { return float64(cert.NotAfter().Unix()) }))
}

// openAccess starts the authenticator. On a secured node it also creates the first user,
// in the background if the leader is not known yet.
func (n *Node) openAccess(context.Context) error {
	n.auth = access.New(access.Options{
		Users: n.store, Clock: n.clk, Logger: n.log, Registry: n.reg,
		ClusterSecret: n.secrets.Cluster, PreviousSecret: n.secrets.PreviousCluster,
	})
	if !n.cfg.Security.Enabled {
		return nil
	}
	n.accessKeys = access.NewKeys(n.store, n.keySealer(), n.clk, n.log)
	n.seeder = admin.NewSeeder(admin.SeederOptions{
		Store: n.store, Hash: n.auth.Hash, FS: disk.OS{}, DataDir: n.dataDir(),
		Node: n.cfg.Cluster.NodeID, Password: n.secrets.AdminPassword, Clock: n.clk, Logger: n.log,
	})
	n.seeder.Start()
	return nil
}

// callers is where the topic manager looks up callers; nil with security off.
func (n *Node) callers() access.Reader {
	if !n.cfg.Security.Enabled {
		return nil
	}
	return n.store
}

func (n *Node) openRoutes(context.Context) error {
	n.controller = controller.New(controller.Options{
		Store: n.store, Self: n.cfg.Cluster.NodeID, Clock: n.clk, Logger: n.log, Registry: n.reg, ManualBalance: !n.cfg.Cluster.AutoRebalance,
		VolumeOf: func(ctx context.Context, addr string) (model.ID, error) {
			s, err := n.peers.NodeStatus(ctx, addr)
			return s.Instance, err
		},
		StuckOf: n.stuckOf,
	})
	n.controller.Start()
	n.purges = reclaim.NewBroadcast(reclaim.BroadcastOptions{
		Self: n.cfg.Cluster.NodeID, Members: n.store.Members, Peers: n.peers, Clock: n.clk, Logger: n.log,
	})
	manager := topics.New(topics.Options{
		Store: n.store, Placer: n.controller, Users: n.callers(), Tails: n.router, Node: n.cfg.Cluster.NodeID, Clock: n.clk, Logger: n.log,
		OnDeleted: func(name string, id model.Incarnation) {
			n.reclaimer.Deleted(name, id)
			n.purges.Deleted(name, id)
		},
		Defaults: n.cfg.Topic,
		Remote:   topics.RemoteOptions{Registry: n.remotes, Store: n.store, Nodes: everyNode{n}},
	})
	n.poller = n.startPoller()
	n.backups = n.newBackups()
	n.admin = admin.New(admin.Options{
		Directory: n.store, Schemas: n.store, Topics: manager, Links: manager, Children: n.fanout, Stats: n.router, Figures: n.figures,
		Users: n.store, Passwords: n.auth, Sessions: n.auth, Remotes: n.remotes,
		Members: roster{n.store}, Nodes: n, Duties: duties{n.members, n.controller}, Leader: n.members,
		FormatHeldBack: n.formatHeldBack,
		AccessKeys:     admin.AccessKeys{Sealer: n.keySealer(), Holders: n.store.AccessKeyHolders, RequireFormat: n.RequireFormat},
		Redrives:       admin.Redrives{Store: n.store, Users: n.callers(), Offsets: n.router.Offsets, RequireFormat: n.RequireFormat},
		Secured:        n.cfg.Security.Enabled, Timeout: n.cfg.HTTP.ChangeTimeout(), Clock: n.clk, Logger: n.log,
	})
	n.startRedrives()
	dataPlane := queue.New(queue.Options{
		Config: n.cfg.HTTP, Directory: n.store, Ingress: n.ingress, Router: n.router, Memory: n.memory.Requests, Clock: n.clk, Logger: n.log, Registry: n.reg,
		RequireFormat: n.RequireFormat, Format: n.Format, FormatHeldBack: n.formatHeldBack,
	})
	n.sqs.Begin(sqsapi.Backends{Admin: n.admin, Queue: dataPlane, Directory: n.store, Keys: n.accessKeys, Current: n.current})
	n.api.Begin(httpapi.Backends{Auth: n.auth, Admin: n.admin, Queue: dataPlane, Health: n, Current: n.current})
	n.servePeers()
	registerBoot(n.reg, n.clk.Now().Sub(n.began), n.Ready)
	n.log.Info("http listening", "addr", n.listeners.api.Addr().String(), "tls", n.cfg.HTTP.TLS())
	return nil
}
