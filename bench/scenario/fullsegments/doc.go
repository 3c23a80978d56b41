// Package fullsegments measures a broker whose partitions have full segments.
package fullsegments
