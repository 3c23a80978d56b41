package main

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// action builds its requests from what its client knows, so that a shortened sequence stays plausible.
// A change to an action changes what its seeds mean.
type action struct {
	run      func(*world)
	readOnly bool
}

func reads(run func(*world)) action  { return action{run: run, readOnly: true} }
func writes(run func(*world)) action { return action{run: run} }

var actions = func() map[string]action {
	all := map[string]action{}
	for _, some := range []map[string]action{adminActions, dataActions, groupsActions, shareActions} {
		maps.Copy(all, some)
	}
	return all
}()

// These are lists of actions. "fetch*6" stands for six times "fetch".
const (
	logOps      = "produce*8 idempotent*8 retry*3 fetch*6 session*10 listOffsets*8 purge*2 tune*2 epochEnd producers "
	txnOps      = "txnProduce*12 txnCommit*5 end*9 init*3 retry*3 fetch*4 listOffsets*2 offsets*3 transactions*2 listTransactions producers*2 verify "
	offsetOps   = "commit*6 offsets*4 deleteOffsets*2 deleteGroups describe*4 listGroups "
	classicOps  = "join*8 joinAll*5 sync*3 syncAll*7 heartbeat*4 leave*3 evict "
	consumerOps = "beat*14 beatAll*5 leave*3 evict "
	shareOps    = "feed*8 shareFetch*14 shareAck*10 shareLeave*2 shareOffsets*3 shareDescribe shareAlter shareDelete "
	topicOps    = "create delete recreate grow "
	adminOps    = "createOdd*3 alter*6 configs*5 configResources metadata*2 topicPartitions cluster logDirs elect reassign coordinator autoCreate "
	userOps     = "grant*3 revoke acls*3 quota*3 quotas*3 scram*2 scrams*2 "
)

// profile is a kind of sequence. Its last actions read the state that the random actions have left.
type profile struct{ first, random, last string }

var profiles = map[string]profile{
	"log": {"topic0 topic1", logOps + logOps + topicOps, "logState"},
	"txn": {
		"topic0 topic1",
		txnOps + txnOps + "produce*2 session*6 purge*2 commit*3 deleteOffsets deleteGroups describe recreate delete tune",
		"logState offsetState transactions",
	},
	"classic":  {"topic0 topic1", classicOps + offsetOps + "txnCommit*2 end recreate", "describe offsetState"},
	"consumer": {"topic0 topic1", consumerOps + consumerOps + offsetOps + topicOps + "txnCommit*3 end", "describe offsetState"},
	"mixed":    {"topic0 topic1", classicOps + consumerOps + offsetOps + "grow", "describe offsetState"},
	"share":    {"topic0 shareReset shareTune", shareOps + "deleteGroups listGroups describe", "shareOffsets"},
	"sharetxn": {"topic0 shareReset shareTune", shareOps + "txnProduce*5 end*4 purge", "shareOffsets"},
	"admin":    {"topic0", adminOps + topicOps + "alter*8 validateBroker*4", "configs*3 metadata"},
	"users":    {"", userOps, "acls quotas scrams"},
	"rights": {
		"topic0 topic1 grant*5",
		adminOps + topicOps + userOps + offsetOps + "produce*3 idempotent*2 fetch*2 session*3 listOffsets purge epochEnd producers txnProduce*4 txnCommit*3 end*2 " +
			"transactions listTransactions join sync heartbeat beat*3 leave evict shareFetch shareOffsets shareDescribe shareAlter shareDelete",
		"logState offsetState",
	},
}

// randomSteps is the length of a sequence without its first and last steps.
const randomSteps = 70

// sequence is written as its style and its steps, such as "77 topic0:5 produce:9:user".
type sequence struct {
	style style
	steps []step
}

type step struct {
	action string
	seed   uint64
	// asUser sends the requests as a user with random ACLs, and not as a super user.
	asUser bool
}

// style has a few bits for each choice that lasts for a whole sequence.
type style uint64

// mixedProtocols is the highest bit of a style. It is set if a group has members of both protocols.
const mixedProtocols style = 1 << 20

func (s style) transactionsV2(producer int) bool { return s>>producer&1 == 1 }
func (s style) static(member int) bool           { return s>>(8+member%3)&1 == 1 && s>>11&1 == 1 }
func (s style) eager() bool                      { return s>>12&1 == 0 }
func (s style) subscriptionVersion() int         { return 1 + int(s>>13%3) }
func (s style) acquireMode() int                 { return int(s >> 16 & 1) }
func (s style) mixed() bool                      { return s&mixedProtocols != 0 }

// tight fetches have small limits, so that the order in which a broker reads their partitions shows.
func (s style) tight() bool { return s>>17&3 == 0 }

func (s sequence) String() string {
	text := fmt.Append(nil, s.style)
	for _, step := range s.steps {
		if text = fmt.Appendf(text, " %s:%d", step.action, step.seed); step.asUser {
			text = append(text, ":user"...)
		}
	}
	return string(text)
}

func parseSequence(text string) (s sequence, err error) {
	first, rest, _ := strings.Cut(strings.TrimSpace(text), " ")
	if _, err := fmt.Sscan(first, &s.style); err != nil {
		return s, fmt.Errorf("a sequence begins with a number: %w", err)
	}
	for word := range strings.FieldsSeq(rest) {
		word, asUser := strings.CutSuffix(word, ":user")
		name, number, _ := strings.Cut(word, ":")
		seed, err := strconv.ParseUint(number, 10, 64)
		if err != nil || actions[name].run == nil {
			return s, fmt.Errorf("%q is not a step, such as produce:9", word)
		}
		s.steps = append(s.steps, step{name, seed, asUser})
	}
	return s, nil
}

func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, seed*0x9e3779b97f4a7c15+1)) }

func expand(list string) (names []string) {
	for word := range strings.FieldsSeq(list) {
		name, times, _ := strings.Cut(word, "*")
		n, _ := strconv.Atoi(times) // 0 without a number
		names = append(names, slices.Repeat([]string{name}, max(n, 1))...)
	}
	return names
}

func generate(profileName string, seed uint64) sequence {
	r, p := seeded(seed), profiles[profileName]
	s := sequence{style: style(r.Uint64N(uint64(mixedProtocols)))}
	if all := expand(p.random); slices.Contains(all, "join") && slices.Contains(all, "beat") {
		s.style |= mixedProtocols
	}
	add := func(asUser bool, names ...string) {
		for _, name := range names {
			s.steps = append(s.steps, step{name, r.Uint64N(1e6), asUser})
		}
	}
	add(false, expand(p.first)...)
	// Each sequence does without some actions, which lets the others go deeper.
	salt := r.Uint64()
	leftOut := func(name string) bool { return seeded(salt+uint64(crc32.ChecksumIEEE([]byte(name)))).IntN(6) == 0 }
	choices := append(slices.DeleteFunc(expand(p.random), leftOut), "coordinator")
	for range randomSteps {
		add(profileName == "rights" && r.IntN(4) > 0, choices[r.IntN(len(choices))])
	}
	add(false, expand(p.last)...)
	return s
}
