// Package stats has the results of measurements: samples, their medians and spreads, and the quantiles of latencies.
package stats
