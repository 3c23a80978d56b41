// Package machine controls and observes the machine of a run: CPU affinity, priorities, memory, system calls and the disk.
package machine
