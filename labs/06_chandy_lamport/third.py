"""Another correct solution of lab 06: each node logs its payments, and the initiator computes a cut from the logs.

A log may contain the receipt of a payment that is not yet in the payer's log. It is then truncated before that entry.
The result is a consistent cut (Mattern, 1989): every payment that was received in it was also sent in it.
"""

PAID, GOT = "paid", "got"


class Bank:
    def __init__(self, me):
        self.me = me
        self.book = []  # [PAID or GOT, the other node, amount]
        self.audits = {}  # number -> request, books
        self.count = 0

    def on_request(self, request):
        if request.kind == "pay":
            to, amount = request.args
            self.book.append([PAID, to, amount])
            self.me.send(to, {"type": "pay", "amount": amount})
            request.reply()
            return
        self.count += 1
        self.audits[self.count] = (request, {self.me.name: list(self.book)})
        for peer in self.me.peers:
            self.me.send(peer, {"type": "show", "number": self.count})

    def on_message(self, sender, message):
        if message["type"] == "pay":
            self.book.append([GOT, sender, message["amount"]])
        elif message["type"] == "show":
            self.me.send(sender, {"type": "book", "number": message["number"], "book": self.book})
        else:
            request, books = self.audits[message["number"]]
            books[sender] = message["book"]
            if len(books) == len(self.me.peers) + 1:
                del self.audits[message["number"]]
                request.reply(picture(books))


def amounts(book, kind, other):
    return [amount for what, node, amount in book if (what, node) == (kind, other)]


def picture(books):
    while any([close(books, name) for name in books]):
        pass
    found = {}
    for name, book in books.items():
        found[name] = 1000 + sum(amount if kind == GOT else -amount for kind, _, amount in book)
        for other in books:
            found[f"{other}>{name}"] = amounts(books[other], PAID, name)[len(amounts(book, GOT, other)) :]
            if other == name:
                del found[f"{other}>{name}"]
    return found


def close(books, name):
    """End a book before the first payment that its payer does not know of; whether there was one."""
    left = {other: len(amounts(book, PAID, name)) for other, book in books.items()}
    for line, (kind, other, _) in enumerate(books[name]):
        if kind == GOT:
            left[other] -= 1
            if left[other] < 0:
                books[name] = books[name][:line]
                return True
    return False
