package kubelet

import (
	"net/http"
	"os"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

const kubeletPort = 10250

type containerID struct {
	pod  types.UID
	name string
}

// serveLogs answers the API server for "kubectl logs", and for Helm when a hook has failed.
func (k *Kubelet) serveLogs() {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containerLogs/{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		p := k.Pods.Get(r.PathValue("namespace"), r.PathValue("pod"))
		if p == nil {
			http.NotFound(w, r)
			return
		}
		text, err := os.ReadFile(k.LogFile(p.Namespace, p.Name))
		logError(err)
		if start, ok := k.logStarts.Load(containerID{p.UID, r.PathValue("container")}); ok {
			_, _ = w.Write(text[start.(int64):]) // the API server may have gone
		}
	})
	server := &http.Server{Addr: HostIP + ":" + strconv.Itoa(kubeletPort), Handler: mux, ReadHeaderTimeout: time.Minute}
	panic(server.ListenAndServeTLS(k.Certificate, k.Certificate))
}
