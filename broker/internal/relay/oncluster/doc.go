// Package oncluster tests replication through a bucket on whole clusters.
package oncluster
