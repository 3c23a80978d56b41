// Package kubelet stands in for the parts of Kubernetes that need a container engine or a cloud:
// the kubelets of all nodes, cluster DNS, node ports, and a provisioner of volumes.
//
// It must run as root, in network, mount and PID namespaces of its own. Its goroutines end with the
// process. Each watch has one, and each pod has one that owns its container.
package kubelet

import (
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	core "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// HostIP is the address of the bridge, which all nodes share.
const HostIP = "10.244.0.1"

// Kubelet plays the nodes of a cluster.
type Kubelet struct {
	API *API
	// Dir gets the volumes, and the logs of the pods.
	Dir string
	// Certificate is a file with the key and the certificate of HostIP.
	Certificate string
	// Images has the binary of gregor for each image name.
	Images map[string]string
	// Nodes are names. Each node is in a zone of its own, zone-NAME.
	Nodes []string
	// DNSCache is the number of seconds for which an answer is repeated, as CoreDNS does.
	DNSCache atomic.Int64

	// Pods are those that the API server has.
	Pods       Objects[core.Pod]
	secrets    Objects[core.Secret]
	configMaps Objects[core.ConfigMap]
	services   Objects[core.Service]
	slices     Objects[discovery.EndpointSlice]
	claims     Objects[core.PersistentVolumeClaim]

	logStarts sync.Map           // where in its LogFile the output of a container begins, by containerID
	running   map[types.UID]*pod // belongs to the watch of Pods
	nodePorts map[int32]bool     // belongs to the watch of services
}

// Start registers the nodes and runs what is scheduled on them.
func (k *Kubelet) Start() error {
	dns, err := net.ListenPacket("udp", HostIP+":53")
	if err != nil {
		return err
	}
	for _, name := range k.Nodes {
		err = errors.Join(err, k.register(name))
	}
	k.running, k.nodePorts = map[types.UID]*pod{}, map[int32]bool{}
	go k.serveDNS(dns)
	go k.serveLogs()
	go k.secrets.watch(k.API, "/api/v1/secrets", nil)
	go k.configMaps.watch(k.API, "/api/v1/configmaps", nil)
	go k.slices.watch(k.API, "/apis/discovery.k8s.io/v1/endpointslices", nil)
	go k.services.watch(k.API, "/api/v1/services", k.openNodePorts)
	go k.claims.watch(k.API, "/api/v1/persistentvolumeclaims", k.provision)
	go k.Pods.watch(k.API, "/api/v1/pods", k.podChanged)
	return err
}

// register adds a node. It sends no heartbeats, so the control plane must be told not to miss them.
func (k *Kubelet) register(name string) error {
	room := core.ResourceList{"cpu": resource.MustParse("16"), "memory": resource.MustParse("64Gi"), "pods": resource.MustParse("110")}
	return k.API.Call(http.MethodPost, "/api/v1/nodes", core.Node{
		ObjectMeta: meta.ObjectMeta{Name: name, Labels: map[string]string{core.LabelHostname: name, core.LabelTopologyZone: "zone-" + name}},
		Status: core.NodeStatus{
			Capacity: room, Allocatable: room,
			Addresses:       []core.NodeAddress{{Type: core.NodeInternalIP, Address: HostIP}},
			DaemonEndpoints: core.NodeDaemonEndpoints{KubeletEndpoint: core.DaemonEndpoint{Port: kubeletPort}},
			Conditions:      []core.NodeCondition{{Type: core.NodeReady, Status: core.ConditionTrue}},
		},
	})
}

func (k *Kubelet) podChanged(object *core.Pod) {
	if object.Spec.NodeName == "" {
		return
	}
	p := k.running[object.UID]
	if p == nil {
		p = k.newPod(object, len(k.running))
		k.running[object.UID] = p
		go p.run()
	}
	if grace := object.DeletionGracePeriodSeconds; grace != nil {
		p.markDeleted()
		time.AfterFunc(time.Duration(*grace)*time.Second, p.kill)
	}
}

// VolumeDir is the folder of a claim.
func (k *Kubelet) VolumeDir(namespace, claim string) string {
	return filepath.Join(k.Dir, "volumes", namespace, claim)
}

// provision makes a volume for a claim: a folder of root with lost+found, like a new disk.
func (k *Kubelet) provision(c *core.PersistentVolumeClaim) {
	if c.Spec.VolumeName != "" {
		return
	}
	dir := k.VolumeDir(c.Namespace, c.Name)
	logError(errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755), os.Mkdir(dir+"/lost+found", 0o700)))
	logError(k.API.Call(http.MethodPost, "/api/v1/persistentvolumes", core.PersistentVolume{
		ObjectMeta: meta.ObjectMeta{Name: "pv-" + string(c.UID)},
		Spec: core.PersistentVolumeSpec{
			Capacity: c.Spec.Resources.Requests, AccessModes: c.Spec.AccessModes,
			ClaimRef:               &core.ObjectReference{Namespace: c.Namespace, Name: c.Name, UID: c.UID},
			PersistentVolumeSource: core.PersistentVolumeSource{HostPath: &core.HostPathVolumeSource{Path: dir}},
		},
	}))
}

func logError(err error) {
	if err != nil {
		log.Print(err)
	}
}
