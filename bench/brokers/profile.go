package brokers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// Profiler takes one CPU profile for each scenario, of the first gregor that the scenario
// measures, and one for each point of the grid. A nil profiler takes none.
type Profiler struct {
	Dir     string
	Seconds int
	// file is the name of the profile that is due, and empty once that profile has begun.
	file string
	// length is that of the profile that is due.
	length  time.Duration
	running sync.WaitGroup
}

func (p *Profiler) Expect(scenario string) {
	if p != nil {
		p.ExpectFile("scenario-"+scenario, time.Duration(p.Seconds)*time.Second)
	}
}

// ExpectFile makes a profile due whose name and length differ from the scenario's.
func (p *Profiler) ExpectFile(name string, length time.Duration) {
	if p != nil {
		p.file, p.length = name+".pprof", length
	}
}

// Begin starts the profile that is due, if there is one.
func (p *Profiler) Begin(addr string) {
	if p == nil || p.file == "" || addr == "" {
		return
	}
	path, seconds := filepath.Join(p.Dir, p.file), max(int(p.length.Seconds()), 1)
	p.file = ""
	p.running.Go(func() {
		data, err := Get(fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", addr, seconds))
		if err == nil {
			err = errors.Join(os.MkdirAll(p.Dir, 0o755), os.WriteFile(path, data, 0o644))
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "profile:", err)
		}
	})
}

// Wait returns when no profile is being taken.
func (p *Profiler) Wait() {
	if p != nil {
		p.running.Wait()
	}
}

func Get(url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	return io.ReadAll(resp.Body)
}
