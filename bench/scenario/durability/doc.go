// Package durability measures gregor's default, which syncs before it acknowledges, on a modelled disk and on the grid of loads.
package durability
