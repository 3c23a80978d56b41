package node

import (
	"context"
	"errors"
	"os"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/node/internal/datadir"
	"github.com/gregor-broker/gregor/node/internal/firstacls"
	"github.com/gregor-broker/gregor/node/internal/topiclist"
)

// Check validates a configuration as Start does before it locks a directory or binds a port. It checks the
// controller quorum, the listeners' security settings, the authorizer, and which node and cluster the
// directories belong to. Check writes nothing.
func Check(ctx context.Context, o Options) error {
	o.fill()
	n := newNode(ctx, o.Config, o.Log)
	defer n.background.Wait()
	defer n.cancel()
	return n.configure(&o)
}

// configure works out what follows from the configuration, and from the disks as they are.
func (n *Node) configure(o *Options) error {
	v := o.Config
	n.network, n.listenHTTP, n.firstUsers = o.Network, o.ListenHTTP, o.FirstUsers
	var err error
	if n.quorum, err = planQuorum(v, thisMachine(os.Hostname)); err != nil {
		return err
	}
	if o.Store == nil && v.String("metadata.store") != "memory" && !etcd.Linked() {
		return at(v, "metadata.store", etcd.ErrNotLinked)
	}
	if err := checkBucketURL(v); err != nil {
		return err
	}
	acls := func() *metadata.ACLSet { return n.security.loadedOrEarlyImage().ACLs() }
	if n.access, err = access.New(v, acls, n.log); err != nil {
		return err
	}
	n.security.aclLimits = n.aclLimits(v)
	if n.access != nil && o.LogLevel != nil {
		n.access.Level = o.LogLevel.Level
	}
	if n.firstACLs, err = firstacls.Read(v.String("create.acls"), n.access != nil, readsGroups(v), func(text string) { n.log.Warn().Msg("create.acls: " + text) }); err != nil {
		return at(v, "create.acls", err)
	}
	if len(n.firstACLs) > 0 && n.security.aclLimits.NoAuthorizer {
		return at(v, "create.acls", errors.New("ACLs have no effect without an authorizer: add authorizer.class.name="+access.StandardAuthorizer))
	}
	if err := n.checkControllerListener(v); err != nil {
		return err
	}
	if err := n.secureListeners(v); err != nil {
		return err
	}
	n.security.early.AddFirst(o.FS, v.LogDirs()[0])
	if n.quorum.external {
		if _, err := etcdTLS(v); err != nil {
			return err
		}
	}
	if n.quorum.broker {
		if n.clients, err = clientListeners(v, os.Hostname); err != nil {
			return err
		}
		_, warnings := topiclist.Entries(v.List("create.topics"))
		for _, text := range warnings {
			n.log.Warn().Msg("create.topics: " + text)
		}
		if err := n.firstTopics.read(v); err != nil {
			return err
		}
		if n.collector, err = newCollector(v, n.log); err != nil {
			return err
		}
	}
	if n.dirs, err = datadir.Judge(inspectDisks(o, n.quorum)); err != nil {
		return err
	}
	n.onClose(closeDirectories, n.dirs.Release)
	if d := n.dirs; d.Cluster == "" && !d.Belonged && !d.Imported && !n.quorum.external && !o.Shared {
		if err := v.CheckNewCluster(); err != nil {
			return err
		}
	}
	if o.ClusterID != "" && n.dirs.Cluster == "" {
		return checkClusterID(o.ClusterID)
	}
	return nil
}

// inspectDisks examines the log directories and the metadata directory.
func inspectDisks(o *Options, q *quorum) datadir.Survey {
	s := datadir.Look(o.FS, o.Config)
	s.Imported = o.Store == nil && q.controller && hasImportedMetadata(o.Config)
	if o.Store == nil && q.embeds() && o.Config.String("metadata.store") != "memory" {
		s.LookAtMetadata(datadir.EtcdDir(o.Config))
		s.MayJoin = o.Config.Bool("controller.quorum.auto.join.enable") && len(q.members)+len(q.contacts) > 1
	}
	return s
}
