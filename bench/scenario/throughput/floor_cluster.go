package throughput

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
)

// floorCluster is three processes of floor/replica.go with the producers and consumers of scenario 17.
type floorCluster struct {
	clients.Traffic
	listener  net.Listener
	conns     []net.Conn
	processes []*exec.Cmd
}

// start leaves what it has started to stop, also after an error.
func (f *floorCluster) start(program, dir string) (err error) {
	// Replicas block while they write to each other, so all that is in flight must fit into the sockets' buffers.
	f.S, f.Window = &brokers.Subject{Name: "floor"}, 1
	if f.S.Dir, err = os.MkdirTemp(dir, "floor-"); err != nil {
		return err
	}
	if f.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return err
	}
	l, err := clients.SmallLoad("small", 0, clients.SmallPartitions/brokers.ClusterNodes)
	if err != nil {
		return err
	}
	var followers, leaders, producers [brokers.ClusterNodes][]net.Conn
	for leader, replicas := range brokers.Rotations {
		for _, id := range replicas[1:] {
			near, far, err := f.pair()
			if err != nil {
				return err
			}
			followers[leader], leaders[id-1] = append(followers[leader], near), append(leaders[id-1], far)
		}
	}
	for client := range clients.TailMembers + clients.SmallProducers {
		for node := range brokers.ClusterNodes {
			near, far, err := f.pair()
			if err != nil {
				return err
			}
			producers[node] = append(producers[node], far)
			if client < clients.TailMembers {
				go consumeFloor(near)
				continue
			}
			f.Streams = append(f.Streams, &clients.Stream{Producer: clients.Producer{L: l, Seq: make([]int32, l.Partitions)}, Conn: near, In: bufio.NewReader(near)})
		}
	}
	return machine.ForEach(0, brokers.ClusterNodes, 1, func(i int) error { return f.launch(program, slices.Concat(followers[i], leaders[i], producers[i])) })
}

// pair returns both ends of a new TCP connection.
func (f *floorCluster) pair() (near, far net.Conn, err error) {
	if near, err = net.Dial("tcp", f.listener.Addr().String()); err != nil {
		return nil, nil, err
	}
	f.conns = append(f.conns, near)
	if far, err = f.listener.Accept(); err == nil {
		f.conns = append(f.conns, far)
	}
	return near, far, err
}

// launch hands connections over to a new replica.
func (f *floorCluster) launch(program string, conns []net.Conn) error {
	cmd := exec.Command(program, "replica", f.S.Dir, fmt.Sprint(clients.TailMembers, clients.SmallProducers, clients.SmallPartitions, clients.SmallShape.Batches))
	cmd.Stderr = os.Stderr
	for _, conn := range conns {
		file, err := conn.(*net.TCPConn).File()
		if err != nil {
			return err
		}
		defer file.Close()
		conn.Close() // otherwise each message would wake this process too
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	if err := machine.OnAnyCPU(cmd.Start); err != nil {
		return err
	}
	f.processes, f.S.FloorPids = append(f.processes, cmd), append(f.S.FloorPids, cmd.Process.Pid)
	return nil
}

// consumeFloor sends a frame of the size of a fetch request after each response, until the connection is closed.
func consumeFloor(conn net.Conn) {
	const size = 200
	request := append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size)...)
	for in := bufio.NewReader(conn); ; {
		if _, err := clients.ReadFrame(in); err != nil {
			return
		}
		if _, err := conn.Write(request); err != nil {
			return
		}
	}
}

func (f *floorCluster) stop() {
	for _, cmd := range f.processes {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // reports the kill
	}
	for _, conn := range f.conns {
		conn.Close()
	}
	if f.listener != nil {
		f.listener.Close()
	}
	f.S.Stop()
}
