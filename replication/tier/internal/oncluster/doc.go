// Package oncluster tests tiered storage on whole clusters.
package oncluster
