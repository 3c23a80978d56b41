package metadata

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ControllerNode is a node with the role controller that told where it is reached. Who
// votes about the metadata is the store's to know.
type ControllerNode struct {
	ID int32
	Endpoint
	// Release is that of the node when it last registered. Unlike the record of the active controller, this also covers standbys.
	Release int `json:"release,omitempty"`

	revision int64
}

// Controllers lists the registered controllers by id.
func (i *Image) Controllers() []ControllerNode { return i.controllers }

// Controller returns a registered controller, nil if there is none of this id.
func (i *Image) Controller(id int32) *ControllerNode {
	n, ok := slices.BinarySearchFunc(i.controllers, id, controllerByID)
	if !ok {
		return nil
	}
	return &i.controllers[n]
}

func controllerByID(c ControllerNode, id int32) int { return cmp.Compare(c.ID, id) }

type controllerNodeRecord struct {
	V int `json:"v"`
	endpointRecord
	Release int `json:"release,omitempty"`
}

func (r controllerNodeRecord) version() int { return r.V }

// registeredRelease takes a registration without a number for one of 0.8.0, although the node may be older. STORED(0.8)
func registeredRelease(release int) int { return cmp.Or(release, 8) }

func controllerNodeKey(id int32) string { return fmt.Sprint(prefixControllers, id) }

func (e *editor) putControllerNode(kv KV) error {
	id, err := parseBrokerID(strings.TrimPrefix(kv.Key, prefixControllers))
	if err != nil {
		return err
	}
	r, err := decode[controllerNodeRecord](kv)
	if err != nil {
		return err
	}
	e.delControllerNode(kv.Key)
	n, _ := slices.BinarySearchFunc(e.img.controllers, id, controllerByID)
	e.img.controllers = slices.Insert(e.img.controllers, n, ControllerNode{id, Endpoint(r.endpointRecord), registeredRelease(r.Release), kv.ModRevision})
	return nil
}

// delControllerNode leaves a list that no other image has.
func (e *editor) delControllerNode(key string) {
	id, err := parseBrokerID(strings.TrimPrefix(key, prefixControllers))
	e.img.controllers = slices.DeleteFunc(slices.Clone(e.img.controllers), func(c ControllerNode) bool { return err == nil && c.ID == id })
}

// AwaitsRegistration reports whether a call of RegisterController at the active controller would change anything.
func (i *Image) AwaitsRegistration(c ControllerNode) bool {
	old := i.Controller(c.ID)
	return i.ControllerID() >= 0 && (old == nil || old.Endpoint != c.Endpoint || old.Release != c.Release)
}

// RegisterController notes where a controller is reached, and which release it runs.
func RegisterController(img *Image, c ControllerNode) (Outcome, Plan) {
	var expect int64
	if old := img.Controller(c.ID); old != nil {
		if old.Endpoint == c.Endpoint && old.Release == registeredRelease(c.Release) {
			return Outcome{}, Plan{}
		}
		expect = old.revision
	}
	value := encode(controllerNodeRecord{V: 1, endpointRecord: endpointRecord(c.Endpoint), Release: c.Release})
	return Outcome{}, Plan{Commit: []Change{{Op: Op{Kind: OpPut, Key: controllerNodeKey(c.ID), Value: value}, Expect: expect}}}
}

// unregisterControllerVersion is the metadata.version from which on controllers can be
// unregistered.
const unregisterControllerVersion = 33

// UnregisterController removes a controller's registration (KIP-1312). A running controller registers
// again, and a voter of the metadata quorum remains a voter. retried is as in Unregister.
func UnregisterController(img *Image, id int32, retried bool) (Outcome, Plan) {
	c := img.Controller(id)
	switch {
	case id == img.ControllerID():
		return Outcome{kerr.InvalidRequest, "The active controller cannot unregister itself."}, Plan{}
	case img.Features()["metadata.version"] < unregisterControllerVersion:
		return Outcome{kerr.UnsupportedVersion, "The metadata.version of this cluster does not support the unregistration of controllers."}, Plan{}
	case c != nil:
		return Outcome{}, Plan{Commit: []Change{{Op: Op{Kind: OpDelete, Key: controllerNodeKey(id)}, Expect: c.revision}}}
	case retried:
		return Outcome{}, Plan{}
	}
	return Outcome{kerr.ControllerIDNotRegistered, fmt.Sprintf("Controller ID %d is not currently registered.", id)}, Plan{}
}
