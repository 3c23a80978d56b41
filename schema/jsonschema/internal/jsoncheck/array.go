package jsoncheck

import (
	"slices"
	"strconv"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

type arrayRules struct {
	// prefix has the schemas of the first items, and rest that of all others.
	prefix           []*node
	rest, contains   *node
	count, contained span
	unique           bool
	// containsEvaluates is true since draft 2020-12.
	containsEvaluates bool
}

func (c *compiler) arrayRules(s *js.Schema) *arrayRules {
	r := &arrayRules{
		prefix: c.each(s.PrefixItems), rest: c.node(s.Items2020), count: spanOf(s.MinItems, s.MaxItems), unique: s.UniqueItems,
		contains: c.node(s.Contains), contained: spanOf(s.MinContains, s.MaxContains), containsEvaluates: s.DraftVersion >= 2020,
	}
	if s.MinContains == nil {
		r.contained.least = 1
	}
	switch items := s.Items.(type) { // up to draft 2019-09
	case *js.Schema:
		r.rest = c.node(items)
	case []*js.Schema:
		r.prefix = c.each(items)
		r.rest = c.nodeOrBool(s.AdditionalItems)
	}
	if r.prefix == nil && r.rest == nil && r.contains == nil && r.count == unlimited && !r.unique {
		return nil
	}
	return r
}

func (w *walk) checkArray(r *arrayRules, start int, seen *evaluated) (end int, result outcome) {
	var contained tally
	at, count := w.next(start+1), 0
	for ; w.text[at] != ']'; count++ {
		if !w.budget.Spend(schemacheck.StepCost) {
			return unknownEnd, invalid
		}
		schema := r.rest
		if count < len(r.prefix) {
			schema = r.prefix[count]
		}
		itemEnd, item := w.check(schema, at, nil)
		if item == invalid {
			return unknownEnd, w.failInItem(count)
		}
		result = max(result, item)
		if schema != nil {
			seen.add(count)
		}
		if r.contains != nil {
			contained[w.tryContains(r, at, count, seen)]++
		}
		at = w.next(w.endOf(at, itemEnd))
	}
	result = max(result, w.checkCount(count, r.count, "violates minItems", "violates maxItems"))
	if r.contains != nil && result != invalid {
		result = max(result, w.judge(contained, r.contained, "violates contains"))
	}
	if r.unique && result != invalid {
		result = max(result, w.checkUnique(start, count))
	}
	return at + 1, result
}

func (w *walk) tryContains(r *arrayRules, at, position int, seen *evaluated) outcome {
	_, result := w.try(r.contains, at, nil)
	if result != invalid && r.containsEvaluates {
		seen.add(position)
		seen.dependOn(result)
	}
	return result
}

func (w *walk) checkUnique(start, count int) outcome {
	const (
		mostItems = 100_000 // bounds the memory for their hashes
		sortCost  = 4 * schemacheck.StepCost
	)
	if count > mostItems {
		return w.unsure(errManyItems)
	}
	hashes := make([]uint64, count)
	end := start + 1
	for i := range hashes {
		w.budget.Spend(sortCost)
		if hashes[i], end = w.hash(w.next(end), w.depth); end == unknownEnd {
			return doubtful
		}
	}
	slices.Sort(hashes)
	if len(slices.Compact(hashes)) < count {
		return w.fail("violates uniqueItems")
	}
	return valid
}

func (w *walk) failInItem(position int) outcome {
	return w.failInside(strconv.Itoa(position))
}
