package soak

func (r *run) kill() bool {
	h := r.aHost()
	p := h.process
	if p == nil || p.isDead() {
		return false
	}
	if r.oneIn(3, "at once") {
		p.kill("at once")
		return true
	}
	n := r.callsFromNow(60)
	r.w.say("%s will die at its %dth call from now", p.id, n)
	p.after(n, func(point string) { p.kill(point) })
	return true
}

func (r *run) freeze() bool {
	p := r.aHost().process
	if p == nil || p.isDead() {
		return false
	}
	d := r.seconds("for", 1, 100)
	if r.oneIn(3, "at once") {
		p.freeze("at once", d)
		return true
	}
	n := r.callsFromNow(60)
	r.w.say("%s will freeze at its %dth call from now", p.id, n)
	p.after(n, func(point string) { p.freeze(point, d) })
	return true
}

// freezeLong freezes an agent for minutes at one of its next calls: what it was about to send is late when it goes on, and another agent may have
// taken its place.
func (r *run) freezeLong() bool {
	p := r.aHost().process
	if p == nil || p.isDead() {
		return false
	}
	d, n := r.seconds("for", 20, 580), r.callsFromNow(40)
	r.w.say("%s will freeze at its %dth call from now", p.id, n)
	p.after(n, func(point string) { p.freeze(point, d) })
	return true
}

func (r *run) jump() bool {
	h := r.aHost()
	d := r.seconds("by", -600, 1200)
	r.w.say("the clock of %s jumps by %s", h.name, d)
	r.w.befell("clock jump")
	r.locked(func() { h.ahead += d })
	return true
}
