package inflate

const FreelyDecompressed = freelyDecompressed

var StreamsBeyond = streamsBeyond

func (in *Inflater) SmallTurns() chan struct{}     { return in.small }
func (in *Inflater) LargeTurns() chan struct{}     { return in.large }
func (in *Inflater) InspectedTurns() chan struct{} { return in.inspected }
