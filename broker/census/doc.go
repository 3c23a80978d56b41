// Package census weighs the state that applications leave in a broker's memory, warns of its growth, and rejects new producers,
// groups and transactional ids before the broker would run out of memory.
//
//  1. A transactional id's weight follows from its size, and each other item has a constant weight. Nothing reads Go's heap, which
//     also contains buffers and cannot be simulated.
//  2. Weights are added up by family: the kind of state, and the stem of its id or topic. Families come from the state itself, so
//     they survive restarts, failovers and new client addresses.
//  3. A family is large above a tenth of the memory limit. The lag sampler and the doctor skip its groups that have no members.
//  4. Above half of the memory limit, the log, the doctor and an alert name the large families.
//  5. While producers, groups and transactional ids weigh more than the hard limit, each of their families above a
//     tenth of that limit is closed: clients cannot add items to it. Nothing is forgotten early.
//  6. A broker tells the others its closed families of producers, because a follower must store all that its leader accepts.
//
// One goroutine, Census.Run, counts and publishes an immutable Report. The gate reads the last Report. Logs and shards report their
// growth, and each percent of the limit causes a new count, so the gate closes in time and an idle broker rarely counts.
package census
