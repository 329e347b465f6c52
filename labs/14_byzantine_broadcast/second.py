"""Another correct solution of lab 14: nobody sends single votes; everybody shows a page with all that it claims.

A page has two lines for each speaker: the text that I heard, and the text that I am sure of. The first claim in a line
counts, and after each new page the rules are applied until nothing changes. Whoever speaks writes into its own line.
"""


class Say:
    def __init__(self, me):
        self.me = me
        self.names = sorted([me.name, *me.peers])
        self.pages = {name: {} for name in self.names}  # name -> {"heard n1": text, "sure n1": text}
        self.delivered = {}

    def on_request(self, request):
        self.pages[self.me.name].setdefault(f"heard {self.me.name}", request.args[0])
        self.show()
        request.reply()

    def on_message(self, sender, message):
        for line, text in message["page"].items():
            self.pages[sender].setdefault(line, text)
        mine = self.pages[self.me.name]
        before = len(mine)
        for speaker in self.names:
            self.apply(speaker, mine)
        if len(mine) > before:
            self.show()

    def apply(self, speaker, mine):
        heard, sure = f"heard {speaker}", f"sure {speaker}"
        if heard in self.pages[speaker]:
            mine.setdefault(heard, self.pages[speaker][heard])
        enough = 2 * (len(self.names) - 1) // 3 + 1
        for line, least in ((heard, enough), (sure, enough // 2 + 1)):
            for text in self.claimed(line, least):
                mine.setdefault(sure, text)
        for text in self.claimed(sure, enough):
            if speaker not in self.delivered:
                self.delivered[speaker] = text
                self.me.deliver([speaker, text])

    def claimed(self, line, least):
        """The texts that so many pages have in this line."""
        texts = [page[line] for page in self.pages.values() if line in page]
        return [text for text in dict.fromkeys(texts) if texts.count(text) >= least]

    def show(self):
        for peer in self.me.peers:
            self.me.send(peer, {"type": "page", "page": self.pages[self.me.name]})
