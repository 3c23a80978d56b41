// Command timedproducer is the benchmark's producer for franz-go and sarama. Its argument is the library.
// bench/clients/real_producer.go describes the input and the output.
package main

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// distinctBytes are more than fit into a batch, so that compression gains nothing.
const distinctBytes = 4 << 20

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if err := run(os.Args[1], lines.Text()); err != nil {
			fmt.Fprintln(os.Stderr, "timedproducer:", err)
			os.Exit(1)
		}
	}
}

func run(library, line string) error {
	var (
		bootstrap, topic string
		size, rate       int
		from, until      time.Duration
		flush            bool
	)
	words, err := fmt.Sscan(line, &bootstrap, &topic, &size, &rate, &from, &until, &flush)
	if err != nil {
		return err
	}
	settings, keys := map[string]int{}, false
	for _, setting := range strings.Fields(line)[words:] {
		name, value, _ := strings.Cut(setting, "=")
		if setting == "keys=true" {
			keys = true
		} else if d, err := time.ParseDuration(value); err == nil {
			settings[name] = int(d)
		} else if settings[name], err = strconv.Atoi(value); err != nil {
			return err
		}
	}
	if libraries[library] == nil {
		return fmt.Errorf("unknown library %s", library)
	}
	send, stop, err := libraries[library](bootstrap, topic, settings)
	if err != nil {
		return err
	}
	defer stop()
	distinctValues := distinctBytes/size + 1
	values, connected := make([]byte, distinctValues*size), make(chan error, 1)
	rand.Read(values)
	send(nil, values[:size], func(err error) { connected <- err })
	if err := <-connected; err != nil {
		return err
	}

	var (
		mu      sync.Mutex
		results []byte
		pending sync.WaitGroup
	)
	fmt.Println()
	start := time.Now()
	for i, last := 0, false; !last; i++ {
		due := time.Duration(i) * time.Second / time.Duration(rate)
		time.Sleep(due - time.Since(start))
		last = time.Since(start) >= until // so a flush has a record to report, however slow the machine is
		pending.Add(1)
		var key []byte
		if keys {
			key = strconv.AppendInt(nil, int64(i), 10)
		}
		send(key, values[i%distinctValues*size:][:size], func(err error) {
			defer pending.Done()
			mu.Lock()
			defer mu.Unlock()
			switch done := time.Since(start); {
			case done < from || done >= until && !flush:
			case err != nil:
				results = fmt.Append(results, strings.Join(strings.Fields(err.Error()), "_"), " ")
			default:
				results = fmt.Append(results, int64(done-due), " ")
			}
		})
	}
	if flush {
		pending.Wait()
	}
	mu.Lock()
	defer mu.Unlock()
	_, err = fmt.Printf("%s\n", results)
	return err
}
