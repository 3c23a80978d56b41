package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/node"
)

// chartShape is what of a release of the Helm chart cannot change freely. Pods have the ids from 0,
// and the first ones are the controllers, unless the release has dedicated controllers.
type chartShape struct {
	controllers, pods int32
	protocol          string
	// dedicated counts the nodes that are only controllers. Their ids begin at chartFirstDedicatedID.
	dedicated int32
}

const (
	chartFirstDedicatedID  = 1000
	chartHTTPPort          = "9644"
	chartAskTimeout        = 4 * time.Second
	chartAskPause          = time.Second
	maxDutiesResponseBytes = 1 << 20
	chartCheckAdvice       = `Nothing was changed. After a refused "helm rollback", roll back to the revision that runs, or Helm takes no further upgrade.
To continue all the same, use Helm's --no-hooks or the value changeCheck.enabled=false`
)

func newChartCheckCommand() *cobra.Command {
	var next chartShape
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "chart-check FOLDER",
		Short: "Reject a change of the Helm chart's values that would break the running cluster",
		Long:  "The chart runs this before an upgrade or a rollback. FOLDER has the files of the installed ConfigMap, and the flags describe the new values.",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			installed, addresses, err := readInstalledChart(args[0])
			if err != nil {
				return err
			}
			verdict, err := checkChartChange(installed, next, func() clusterView { return awaitView(cmd.Context(), addresses, timeout) })
			if err := cmp.Or(cmd.Context().Err(), err); err != nil { // an interrupted check has seen nothing
				return fmt.Errorf("%w\n%s", err, chartCheckAdvice)
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), verdict)
			return err
		},
	}
	cmd.Flags().Int32Var(&next.controllers, "controllers", 0, "the number of controllers")
	cmd.Flags().Int32Var(&next.dedicated, "dedicated-controllers", 0, "the number of nodes that are only controllers; they count neither as --controllers nor as --pods")
	cmd.Flags().Int32Var(&next.pods, "pods", 0, "the number of all nodes")
	cmd.Flags().StringVar(&next.protocol, "protocol", "", "the security protocol of the listeners")
	cmd.Flags().Var(cli.DurationFlag(&timeout, 10*time.Second), "timeout", "how long to wait for a controller to respond")
	cmd.MarkFlagsOneRequired("pods")
	cmd.MarkFlagsRequiredTogether("controllers", "pods", "protocol")
	return cmd
}

// readInstalledChart returns no pods for an empty folder: Argo CD also runs the hook before the first
// installation. The addresses are those of the controllers' HTTP listeners.
func readInstalledChart(dir string) (shape chartShape, addresses []string, err error) {
	keys := map[string]string{}
	for _, name := range []string{"pods.properties", "client.properties"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) && len(keys) == 0 {
			_, err = os.Stat(dir)
			return shape, nil, err
		} else if err != nil {
			return shape, nil, err
		}
		// The chart writes these keys without blanks or escapes.
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			keys[key] = value
		}
	}
	shape.protocol = keys["security.protocol"]
	httpAddress := func(pod string) string {
		_, listeners, _ := strings.Cut(keys[pod+".advertised.listeners"], "://")
		host, _, _ := strings.Cut(listeners, ":")
		return net.JoinHostPort(host, chartHTTPPort)
	}
	for id := chartFirstDedicatedID; keys[strconv.Itoa(id)+".process.roles"] != ""; id++ {
		addresses = append(addresses, httpAddress(strconv.Itoa(id)))
		shape.dedicated++
	}
	for ; ; shape.pods++ {
		pod := strconv.Itoa(int(shape.pods))
		roles := keys[pod+".process.roles"]
		if roles == "" {
			break
		}
		if strings.Contains(roles, "controller") {
			addresses = append(addresses, httpAddress(pod))
			shape.controllers++
		}
	}
	if shape.pods == 0 || len(addresses) == 0 || shape.protocol == "" {
		return shape, nil, fmt.Errorf("%s does not have the files of the chart's ConfigMap", dir)
	}
	return shape, addresses, nil
}

// checkChartChange asks the cluster only about a change that can do harm. Any other change may be
// the one that heals it.
func checkChartChange(installed, next chartShape, ask func() clusterView) (verdict string, _ error) {
	if installed.pods == 0 {
		return "Nothing is installed yet.", nil
	}
	if next.dedicated != installed.dedicated {
		return "", fmt.Errorf("dedicatedControllers.replicaCount cannot change after the installation: keep it at %d", installed.dedicated)
	}
	if next.controllers >= installed.controllers && next.pods >= installed.pods && next.protocol == installed.protocol {
		return "The change removes no node.", nil
	}
	view := ask()
	if view.ready && next.protocol != installed.protocol {
		return "", fmt.Errorf("tls.enabled and auth.enabled cannot change pod by pod (from %s to %s). Stop all pods first, the volumes stay: "+
			"kubectl delete statefulset NAME --cascade=foreground", installed.protocol, next.protocol)
	}
	switch {
	case len(view.duties) > 0:
		return "The nodes that go have no vote and no replica.", errors.Join(lostVotes(installed, next, view), lostReplicas(installed, next, view))
	case view.ready:
		return "", fmt.Errorf("the cluster serves clients, but does not tell which nodes it needs. Keep the number of nodes "+
			"until a majority of the controllers runs, with an image as new as the chart:\n%w", view.err)
	}
	return fmt.Sprintf("WARNING: no controller is ready, so the change is not checked. It may be what heals the cluster.\n%v", view.err), nil
}

func lostVotes(installed, next chartShape, view clusterView) error {
	for id := next.controllers; id < installed.controllers; id++ {
		if slices.ContainsFunc(view.duties, func(d node.Duties) bool { return slices.Contains(d.Voters, id) }) {
			return fmt.Errorf("controller %d has a vote, and the cluster could lose its majority without it. Keep replicaCount at %d: "+
				"to return to other values, upgrade to them with that replicaCount", id, installed.controllers)
		}
	}
	return nil
}

func lostReplicas(installed, next chartShape, view clusterView) error {
	var brokers []string
	for id := next.pods; id < installed.pods; id++ {
		count := 0
		for _, d := range view.duties { // one controller may be behind another
			count = max(count, d.Replicas[id])
		}
		if count > 0 {
			brokers = append(brokers, fmt.Sprintf("broker %d has %d", id, count))
		}
	}
	if len(brokers) == 0 {
		return nil
	}
	return fmt.Errorf("brokers that would go still have replicas: %s. Move them to brokers below %d "+
		"with gregor broker drain --wait", strings.Join(brokers, ", "), next.pods)
}

// clusterView is what the controllers say. err has the reasons of those that told no duties.
type clusterView struct {
	duties []node.Duties
	ready  bool
	err    error
}

// awaitView asks until a controller tells the duties, so that an election or a restart does not pass for a cluster that is down.
func awaitView(ctx context.Context, addresses []string, timeout time.Duration) clusterView {
	eachAttempt := chartAskTimeout
	if timeout > 0 { // 0 asks once
		eachAttempt = min(eachAttempt, timeout)
	}
	for began, ready := time.Now(), false; ; cli.Pause(ctx, chartAskPause) {
		view := askControllers(ctx, addresses, eachAttempt)
		ready = ready || view.ready
		if view.ready = ready; len(view.duties) > 0 || time.Since(began) >= timeout || ctx.Err() != nil {
			return view
		}
	}
}

func askControllers(ctx context.Context, addresses []string, timeout time.Duration) (view clusterView) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, address := range addresses {
		all.Go(func() {
			_, unready := askHealth(ctx, address, stateReady)
			duties, err := askDuties(ctx, address)
			mu.Lock()
			defer mu.Unlock()
			view.ready = view.ready || unready == nil
			if view.err = errors.Join(view.err, err); err == nil {
				view.duties = append(view.duties, duties)
			}
		})
	}
	all.Wait()
	return view
}

func askDuties(ctx context.Context, address string) (duties node.Duties, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/duties", nil)
	if err != nil {
		return duties, err
	}
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return duties, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return duties, fmt.Errorf("%s: %s", req.URL, resp.Status)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxDutiesResponseBytes)).Decode(&duties); err != nil {
		return duties, fmt.Errorf("%s: %w", req.URL, err)
	}
	if duties.Replicas == nil {
		return duties, fmt.Errorf("%s: the response lists no replicas", req.URL)
	}
	return duties, nil
}
