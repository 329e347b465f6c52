"""Another correct solution of lab 08: a cart keeps the latest summary ("page") of every cart, and reads them all.

A page says which additions its cart has observed, and which of them remain. An addition is in the cart unless some page
has observed it and lacks it.
"""


class Cart:
    def __init__(self, name):
        self.name = name
        self.pages = {name: [0, {}, []]}  # cart -> number of the page, additions known of each cart, those still there

    def write(self, known, there):
        self.pages[self.name] = [self.pages[self.name][0] + 1, known, there]

    def known(self):
        known = {}
        for _, counts, _ in self.pages.values():
            for cart, count in counts.items():
                known[cart] = max(count, known.get(cart, 0))
        return known

    def there(self):
        """[item, cart, number of the addition] each."""
        pages = list(self.pages.values())
        found = []
        for _, _, additions in pages:
            for one in additions:
                removed = any(known.get(one[1], 0) >= one[2] and one not in there for _, known, there in pages)
                if not removed and one not in found:
                    found.append(one)
        return found

    def add(self, item):
        known = self.known()
        known[self.name] = known.get(self.name, 0) + 1
        there = [one for one in self.there() if one[0] != item]
        self.write(known, [*there, [item, self.name, known[self.name]]])

    def remove(self, item):
        self.write(self.known(), [one for one in self.there() if one[0] != item])

    def items(self):
        return {item for item, _, _ in self.there()}

    def state(self):
        return {cart: [number, dict(known), list(there)] for cart, (number, known, there) in self.pages.items()}

    def merge(self, state):
        for cart, page in state.items():
            if page[0] > self.pages.get(cart, [-1])[0]:
                self.pages[cart] = page
