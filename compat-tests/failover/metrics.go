package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// metrics are the values of each metric's series, by the metric's name.
type metrics map[string][]float64

func (m metrics) sum(name string) (sum float64) {
	for _, v := range m[name] {
		sum += v
	}
	return sum
}

// metrics reads the metrics of some nodes.
func (c *cluster) metrics(ctx context.Context, ids ...int32) (metrics, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryLimit)
	defer cancel()
	all := metrics{}
	for _, id := range ids {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.http[id-1]+"/metrics", nil)
		if err != nil {
			return nil, err
		}
		resp, err := direct.Do(req)
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' ')+1:]), 64)
			if end := strings.IndexAny(line, "{ "); err == nil && end > 0 {
				all[line[:end]] = append(all[line[:end]], value)
			}
		}
	}
	return all, nil
}

// direct uses no proxy, which would not reach the nodes' networks.
var direct = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
