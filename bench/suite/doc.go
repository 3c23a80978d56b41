// Package suite has what the scenarios of one run share: its settings, its running brokers, and the turns that the brokers take.
package suite
