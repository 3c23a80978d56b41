package doctor

import (
	"cmp"
	"context"
	"fmt"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/clients"
)

// Load may be intended, so all findings about it are notes. The rates are per second.
const (
	// manyConnections are from one address to each broker. A client needs a few.
	manyConnections = 50
	// manyNewClients are new connections from one address.
	manyNewClients = 2
	// manySideRequests count only if each connection sends several a second, so that a large application is no finding.
	manySideRequests = 50
	// Produce and Fetch requests are too small if each connection sends manyTinyRequests, with less than tinyRequestBytes of records each.
	manyTinyRequests = 25
	tinyRequestBytes = 1000
	// An application above one of these rates is named if it also has a third of the load.
	manyRequests = 200
	manyBytes    = 5e6
)

// sideRequests carry no records, so a high rate has a cure in the application.
var sideRequests = map[string]string{
	"Metadata":        "Reuse the clients, and check metadata.max.age.ms and retry.backoff.ms.",
	"OffsetCommit":    "Commit once for many records.",
	"FindCoordinator": "Reuse the clients, and check retry.backoff.ms.",
	"ListOffsets":     "Ask for many partitions at once, and less often.",
}

// recordRequests have a cure if they are nearly empty.
var recordRequests = map[string]struct {
	verb       clients.Verb
	sign, cure string
}{
	"Produce": {clients.Writes, "hardly batches", "Do not flush or wait for the result after each record, and raise linger.ms."},
	"Fetch":   {clients.Reads, "hardly waits for records", "Raise fetch.max.wait.ms (fetch.wait.max.ms in librdkafka) and fetch.min.bytes."},
}

func (e *exam) checkLoad(ctx context.Context) {
	// askNodes reports the brokers that are missing.
	all := clients.Applications(e.Applications.Report(ctx, e.who, clients.Filter{Busy: true}).Rows)
	total := 0.0
	for _, a := range all {
		total += a.Load()
	}
	for _, a := range all {
		e.checkConnections(a)
		e.checkRequests(a, total)
	}
}

// reportApplication adds a note whose summary continues "The application NAME".
func (e *exam) reportApplication(a clients.Application, check, cure, summary string, args ...any) *finding {
	return e.report(diagnosis.Note, check, "The application %s %s", quoted(a.Name), fmt.Sprintf(summary, args...)).filtered().of(a.Name).
		cureBy(cure+" For its hosts, libraries and requests, run:", command("client describe", a.Name))
}

func (e *exam) checkConnections(a clients.Application) {
	var fullest clients.Row
	for _, r := range a.Of(clients.Connects) {
		if r.Open > fullest.Open {
			fullest = r
		}
	}
	user := cmp.Or(a.User, "none")
	if fullest.Open >= manyConnections*len(e.img.Brokers()) {
		e.reportApplication(a, "client-connections", "Check that the application reuses or closes its clients.", "holds %d connections", a.Sum(clients.Connects).Open).
			ofKind(kindManyConnections).detail("%d of them are from %s. Principal: %s.", fullest.Open, fullest.Object, user)
	}
	if fastest := a.Mostly(clients.Connects); fastest.Rate >= manyNewClients && fastest.Count-int64(fastest.Open) >= manyConnections {
		e.reportApplication(a, "client-connections", "Create one client, and reuse it.", "opens %.0f connections a second", a.Sum(clients.Connects).Rate).
			ofKind(kindNewConnections).
			detail("It may create a client for each record or request. It has opened %d connections from %s. Principal: %s.", fastest.Count, fastest.Object, user)
	}
}

func (e *exam) checkRequests(a clients.Application, totalLoad float64) {
	for _, r := range a.Of(clients.Requests) {
		if cure := sideRequests[r.Object]; cure != "" && r.Rate >= manySideRequests && r.Rate >= 2*float64(r.Open) {
			e.reportApplication(a, "client-load", cure, "sends %.0f %s requests a second", r.Rate, r.Object)
			return
		}
		kind, hasRecords := recordRequests[r.Object]
		if !hasRecords || r.Rate < manyRequests/2 || r.Rate < manyTinyRequests*float64(r.Open) {
			continue
		}
		if size := a.Sum(kind.verb).ByteRate / r.Rate; size < tinyRequestBytes {
			e.reportApplication(a, "client-load", kind.cure, "%s: it sends %.0f %s requests a second", kind.sign, r.Rate, r.Object).
				detail("On average, each request moves %.0f bytes of records.", size)
			return
		}
	}
	requests, in, out := a.Sum(clients.Requests).Rate, a.Sum(clients.Writes).ByteRate, a.Sum(clients.Reads).ByteRate
	if a.Load() < totalLoad/3 || requests < manyRequests && in+out < manyBytes || !e.sees(theCluster) {
		return
	}
	const cure = "If that is too much, let it batch with linger.ms, fetch.min.bytes and fetch.max.wait.ms, or set a quota (docs/quotas.md)."
	e.reportApplication(a, "client-load", cure, "causes %.0f%% of the load", 100*a.Load()/totalLoad).
		detail("Each second, it writes %.1f MB, reads %.1f MB, and sends %.0f requests, mostly %s.", in/1e6, out/1e6, requests, a.Mostly(clients.Requests).Object)
}
