"""Ways to define and change a class in a notebook: the cells that a person runs, one after the other.

Each ends with a class ``Mine``. ``{folder}`` is a directory on the search path.
"""

# ruff: noqa: E501

from __future__ import annotations

from textwrap import dedent, indent
from typing import Final

ROLES: Final = """
import gostore as gs

class Roles:
    'Lets a class be run in every place; what it answers there shows which version of it that is.'

    def __init__(self, *place):
        self.place = place

    def on_request(self, request):
        return self.answer()

    def owners(self, key):
        names = sorted(self.place[0])
        turn = self.answer() % max(1, len(names))
        return tuple((names[turn:] + names[:turn])[: self.place[1]])

    @gs.remote
    async def ask(self):
        return self.answer()
"""
"""Run before all others."""


def mine(answer: object = 11, head: str = "class Mine(Roles):") -> str:
    return f"{head}\n    def answer(self):\n        return {answer}\n"


def module(name: str, text: str) -> str:
    """A cell that writes a module as an editor does: behind the back of the program."""
    return f"import pathlib; pathlib.Path({'{folder!r}'}, '{name}.py').write_text({text!r}) and None"


MODULE: Final = "from roles_of_mine import Roles\n"

PATCH: Final = """
import builtins, types
def patch(function):
    cls, name = function.__annotations__["self"], function.__name__
    code = function.__code__.replace(co_qualname=f"{cls.__name__}.{name}") if name != "max" else function.__code__
    method = types.FunctionType(code, function.__globals__, name)
    method.__qualname__ = f"{cls.__name__}.{name}"
    setattr(cls, name, method)
    return function.__globals__.get(name, getattr(builtins, name, None))
"""
"""Like fastcore's decorator, whose later releases also rename the code object."""

SUM: Final = " + ".join(["1"] * 600)
BRANCHES: Final = "".join(
    f"        elif n == {n}: return LONG_SUM + self.size - self.more() + len(long_text())\n" for n in range(600)
)

CELLS: Final[dict[str, list[str]]] = {
    "a cell": [mine(11)],
    "a cell that replaces an older one": [mine(11), mine(12)],
    "an older cell that is run again": [mine(11), mine(12), mine(11)],
    "the same name in another role": [mine(12), "class Other:\n    class Mine:\n        def answer(self): return 13\n"],
    "a constant that is changed": ["STEP = 1", mine("10 + STEP"), "STEP = 2"],
    "a constant that is changed back": ["STEP = 1", mine("10 + STEP"), "STEP = 2", "STEP = 1"],
    "a constant that the class has read": ["STEP = 1", "class Mine(Roles):\n    step = STEP\n    def answer(self, more=STEP):\n        return 10 + self.step + more\n", "STEP = 5"],
    "methods that a decorator adds and renames": [PATCH, "def breadth(): return 4\nclass Mine(Roles):\n    def answer(self): return 0\n", "@patch\ndef breadth(self: Mine): return breadth()", "@patch\ndef __len__(self: Mine): return 2", "@patch\ndef max(self: Mine, *values): return max(values)", "@patch\ndef answer(self: Mine):\n    return self.breadth() + len(self) + self.max(1, 7)"],
    "very long expressions": [f"LONG_SUM = {SUM}\ndef long_text(): return 'a'{'.strip()' * 250}", f"class Mine(Roles):\n    size: int = {SUM}; more = lambda self: {SUM}\n    def answer(self, n=599):\n        if n < 0: return 0\n{BRANCHES}"],
    "%%time": [mine(11), "%%time\n" + mine(12)],
    "%%capture": [mine(11), "%%capture\n" + mine(12)],
    "%%prun": [mine(11), "%%prun -q\n" + mine(12)],
    "a magic in the cell": [mine(11), "%time x = 1\n!true\n" + mine(12)],
    "a common indentation": [mine(11), indent(mine(12), "    ")],
    "pasted from a prompt": [mine(11), ">>> " + mine(12).strip().replace("\n", "\n... ")],
    "pasted from IPython": [mine(11), "In [3]: " + mine(12).strip().replace("\n", "\n   ...: ")],
    "blank lines and comments before it": [mine(11), "\n\n# better\n" + mine(12)],
    "two definitions in one cell": [mine(11) + "\n" + mine(12)],
    "inside an if": ["if True:\n" + indent(mine('len("""a\nb\n""") + 8'), "    ")],
    "a subclass without functions": [mine("self.step"), "class First(Mine):\n    step = 1\nclass Second(Mine):\n    step = 2\n", "class Mine(Mine):\n    step = 12\n"],
    "a dataclass with markers": ["import typing as hints\nfrom dataclasses import KW_ONLY, InitVar, dataclass, fields\n@dataclass\nclass Marked:\n    shared: hints.ClassVar[list] = [1]\n    seed: InitVar[int] = 0\n    _: KW_ONLY\n    size: int = 2", mine("len(fields(Marked)) + 10 * len(Marked.__match_args__)")],
    "a dataclass": [dedent("""
        from dataclasses import dataclass, field
        from typing import ClassVar
        @dataclass
        class Votes:
            size: ClassVar[int] = 5
            given: list = field(default_factory=list)
            first: int = 7
        """), mine("Votes().first + Votes.size + len(Votes().given)")],
    "a counter and cycles": ["import enum, itertools\nclass TurnSide(enum.Enum):\n    LEFT = 1\ntickets = same_tickets = itertools.count(9)\nnext(tickets)\nside_turns = itertools.cycle(TurnSide.__members__.values())\none_turns = itertools.cycle([1, 1])", mine("(next(tickets) >= 10) + (tickets is same_tickets) + next(side_turns).value + next(one_turns) + 7")],
    "an enum": ["from enum import Enum, auto\nclass Role(Enum):\n    LEADER = 11\n    OTHER = auto()\nFIRST = Role.LEADER\nColor = Enum('Color', 'RED')", mine("FIRST.value + (Role.OTHER is not FIRST) + Color.RED.value")],
    "a named tuple": ["from typing import NamedTuple\nfrom collections import namedtuple\nclass Pair(NamedTuple):\n    a: int\n    b: int = 4\nOther = namedtuple('Other', 'x', defaults=[4])", mine("Pair(3).a + Pair(3).b + Other().x")],
    "helpers": ["import functools\n@functools.cache\ndef deep(): return 5\ndef helper(): return deep() * 2\nagain = helper\nplus = lambda x: x + 1", mine("plus(again())")],
    "a decorator beside its import": ["import functools\ndef twice(f):\n    @functools.wraps(f)\n    def both(*a): return f(*a) * 2\n    return both", "class Mine(Roles):\n    @twice\n    def answer(self): return 6\n"],
    "values of libraries": ["import re\nfrom collections import Counter\nfrom typing import Generic, TypeVar\nPATTERN, SEEN, T = re.compile('a+'), Counter('abc'), TypeVar('T')\nclass Box(Generic[T]):\n    held = 7\n", mine("len(PATTERN.match('aaa')[0]) + SEEN['a'] + Box[int]().held")],
    "an attribute that is assigned": ["def other(self): return self.step + 1", mine(11), "Mine.step = 12; Mine.answer = other"],
    "a class made by a function": [f"def make(step):\n{indent(mine('10 + step'), '    ')}    return Mine\nMine = make(4)"],
    "an attribute that is counted up": ["class Mine(Roles):\n    made = 3\n    def answer(self):\n        return self.made\n", "Mine.made += 4"],
    "a time beside it": ["import time\nfrom datetime import datetime\nfrom time import time as now\ndef stamp(): return round(now() * 1000)\nSTART, BEGAN, STAMP = time.time(), datetime.now(), stamp()", mine("11 if time.time() - START < 1000 > (datetime.now() - BEGAN).total_seconds() > -1 < stamp() - STAMP < 10**6 else 0")],
    "a random number beside it": ["import random\nDRAW, DRAWN = random.randrange(10**6), random.sample(range(9), 9)", mine("DRAW + DRAWN[0]")],
    "a text made from a time": ["import time\nRUN = f'run {time.time()}'", mine("sum(map(ord, RUN))")],
    "attributes that a call has made": ["NODES = ['a', 'b']", "from datetime import timedelta\nclass Mine(Roles):\n    size = len(NODES)\n    seen = list()\n    pause = timedelta(1)\n    def answer(self, more=len(NODES)):\n        return 100 * self.size + 10 * more + len(self.seen) + self.pause.days\n", "NODES.append('c'); Mine.seen.append(1); Mine.pause = timedelta(5)"],
    "a random attribute that is replaced": ["import random\nclass Mine(Roles):\n    pause = random.uniform(1, 2)\n    def answer(self): return int(self.pause)\n", "Mine.pause = 7.0"],
    "a decorated class that is changed": ["from dataclasses import dataclass\n@dataclass\nclass Settings:\n    size: int = 1\n@dataclass(slots=True)\nclass Couple:\n    a: int = 2\n", mine("Settings.size + Couple().a"), "Settings.size = 9"],
    "a class inside that is changed": ["class Mine(Roles):\n    class Item:\n        size = 5\n    def answer(self): return self.Item.size\n", "Mine.Item.size = 7"],
    "a property that is assigned": [mine("self.five + self.six()"), "Mine.five = property(lambda self: 5); Mine.six = staticmethod(lambda: 6)"],
    "a base that was defined again": ["class Foundation(Roles):\n    def answer(self): return 11\n", "class Mine(Foundation):\n    def answer(self): return super().answer() + 1\n", "class Foundation(Roles):\n    def answer(self): return 50\n"],
    "closures": ["def counter(n):\n    def add(x):\n        nonlocal n\n        n += 1\n        return x + n\n    return add\nfive, one = counter(5), counter(1)\nfive(0)", mine("10 * (five(1) > 7) + one(0) * 0 + 1")],
    "a decorator that hides the function": ["def doubled(f):\n    def both(*a): return f(*a) * 2\n    return both\n@doubled\n@doubled\ndef three(): return 3\nalso = three", mine("three() + also()")],
    "a table that functions register in": ["REGISTER = {}\ndef on(kind):\n    def add(f):\n        REGISTER[kind] = f\n        return f\n    return add\n@on('a')\ndef five_of_a(): return 5\n@on('b')\ndef six_of_b(): return 6", mine("REGISTER['a']() + REGISTER['b']()")],
    "objects of other classes": ["from collections import defaultdict\nfrom functools import partial\nclass Point:\n    def __init__(self, x, after=None): self.x, self.after = x, after\nPOINT, COUNTS, SIX = Point(5, Point(6)), defaultdict(lambda: 3), partial(int, '6')", mine("POINT.x + POINT.after.x + COUNTS['a'] + SIX()")],
    "a function that counts": ["def tick():\n    tick.count += 1\n    return tick.count\ntick.count = 4\ncount = asked = 0", "class Mine(Roles):\n    def answer(self):\n        global count, asked\n        count += 1\n        asked += 1\n        return int(tick() > 4 and count > 0)\n"],
    "an older function by another name": ["def newest(): return 1", "older = newest\ndef newest(): return older() + 10", mine("newest()")],
    "a name that was deleted and defined again": ["KEPT = 3", mine("KEPT"), "del KEPT\nKEPT = 9"],
    "singledispatch": ["from functools import singledispatch\n@singledispatch\ndef of(x): return 1\n@of.register\ndef _(x: int): return 11\n@of.register(str)\ndef _(x): return 3", mine("of(3) + of('')")],
    "an enum and a named tuple with methods": ["from enum import Enum, IntFlag, auto\nfrom typing import NamedTuple\nclass E(Enum):\n    ONE = 1\n    @classmethod\n    def _missing_(cls, value): return cls.ONE\n    def twice(self): return self.value * 2\nclass F(IntFlag):\n    A = auto()\n    B = auto()\n    C = A | B\nclass N(NamedTuple):\n    a: int\n    def double(self): return self.a * 2", mine("E(9).twice() + F.C + N(4).double()")],
    "lambdas of a comprehension": ["ADD = [lambda x, i=i: x + i for i in range(5)]\ndef late(): return [lambda: i for i in range(4)]\nLATE = late()", mine("ADD[4](4) + LATE[0]()")],
    "a cached function": ["from functools import cache, cached_property\ndef rabbits(n): return n if n < 2 else rabbits(n - 1) + rabbits(n - 2)\nrabbits = cache(rabbits)", "class Mine(Roles):\n    @cached_property\n    def five(self): return 5\n    def answer(self): return rabbits(90) % 7 + self.five\n"],
    "a decorator that is changed later": ["import functools\ndef more(f):\n    @functools.wraps(f)\n    def both(*a): return f(*a) + 1\n    return both\n@more\ndef ten(): return 10", "class Mine(Roles):\n    @more\n    def answer(self): return ten()\n", "def more(f):\n    return lambda *a: f(*a) + 100"],
    "functions and methods that are wrapped": ["import functools\ndef four(): return 4", mine("four()"), "def again_more(f):\n    @functools.wraps(f)\n    def both(*a): return f(*a) + 1\n    return both\nfour = again_more(four)\nMine.answer = again_more(Mine.answer)"],
    "an attribute and a method that are deleted": ["class Parent(Roles):\n    step = 5\n    def answer(self): return self.step", "class Mine(Parent):\n    step = 6\n    def answer(self): return 0\n    def other(self): return 0\n", "del Mine.step, Mine.answer"],
    "a class made from arguments": ["step = 100", "def raised(n): return lambda f: lambda self: f(self) + n\ndef tailored(base, step, text):\n    class Mine(base):\n        size = step * 2\n        @raised(step)\n        def answer(self, more=len(text)):\n            return self.size + more\n    return Mine\nMine = tailored(Roles, 3, 'four')"],
    "methods that register": ["HANDLERS = {}\ndef serves(kind):\n    def add(f):\n        HANDLERS[kind] = f\n        return f\n    return add", "class Mine(Roles):\n    @serves('ping')\n    def ping(self): return 6\n    def answer(self): return HANDLERS['ping'](self)\n"],
    "names of the class that are read from around it": ["size = 6\ndef answer(self): return self.size", "class Mine(Roles):\n    size = size + 1\n    answer = answer\n"],
    "functions that fill a table": ["TABLE, OTHER = {}, []\ndef fill(table, n): table['a'] = n\ndef enlarge(): OTHER.append(4)", "fill(TABLE, 7)\nenlarge()", mine("TABLE['a'] + OTHER[0]")],
    "two names for one list": ["import types\nfrom collections import deque\nclass Holder:\n    def __init__(self, held): self.held = held\nLOG = [1]\nSAME, PAIR, HOLDER, LINE, SPACE = LOG, (LOG, LOG), Holder(LOG), deque([LOG]), types.SimpleNamespace(log=LOG)", "class Mine(Roles):\n    def answer(self):\n        LOG.append(1)\n        return sum(map(len, (SAME, *PAIR, HOLDER.held, LINE[0], SPACE.log))) % (len(LOG) * 6) + 11\n"],
    "objects with slots": ["from dataclasses import dataclass, field\n@dataclass(slots=True)\nclass Spot:\n    x: int\n    y: int = field(init=False)\n    def __post_init__(self): self.y = self.x\n@dataclass(slots=True, frozen=True)\nclass Fixed:\n    x: int\nSPOT, FIXED = Spot(5), Fixed(6)", mine("SPOT.x + FIXED.x")],
    "methods in a table beside it": ["class Mine(Roles):\n    def five(self): return 5\n    def six(self): return 6\n    def answer(self): return STEPS[0](self) + NAMED.six(self)\n", "import types\nSTEPS, NAMED = (Mine.five, 1), types.SimpleNamespace(six=Mine.six)"],
    "functions that call each other through a table": ["TURNS = {}\ndef turn(name):\n    def add(f):\n        TURNS[name] = f\n        return f\n    return add\n@turn('a')\ndef first_of_two(x): return TURNS['b'](x) + 1\n@turn('b')\ndef second_of_two(x): return len(TURNS) * x", mine("first_of_two(5)")],
    "a global with underscores": ["__limit__ = 10", mine("__limit__ + 1")],
    "a base that registers its subclasses": ["class Registry(Roles):\n    kinds = {}\n    def __init_subclass__(cls, size=1):\n        Registry.kinds[cls.__name__] = cls\n        cls.size = size + len(Registry.kinds)\n", "class Sibling(Registry, size=2): pass\nclass Mine(Registry, size=3):\n    def answer(self): return self.size + len(self.kinds) + 5 * (self.kinds['Mine'] is type(self))\n"],
    "a metaclass that registers": ["META = []\nclass Noting(type):\n    def __init__(cls, name, bases, scope): META.append(name)\n", "class Mine(Roles, metaclass=Noting):\n    def answer(self): return 10 + len(META)\n"],
    "decorators that count": ["NOTED, numbers = [], 0\ndef noted(f):\n    global numbers\n    numbers += 1\n    NOTED.append(f.__name__)\n    return f\n@noted\ndef five_noted(): return 5", "class Mine(Roles):\n    @noted\n    def other(self): return 1\n    def answer(self): return five_noted() + len(NOTED) + numbers\n"],
    "an object that methods register in": ["class App:\n    def __init__(self): self.routes = []\n    def route(self, f):\n        self.routes.append(f)\n        return f\napp = App()\n@app.route\ndef five_routed(it): return 5", "class Mine(Roles):\n    @app.route\n    def six(self): return 6\n    def answer(self): return sum(f(self) for f in app.routes)\n"],
    "classes made by calls": ["from typing import Generic, NewType, TypeVar\ndef one_more(self): return 1\nTerm, Item, Late = NewType('Term', int), TypeVar('Item'), type('Late', (Exception,), {'size': 4, 'more': one_more})\njoined = ', '.join", "class Mine(Roles, Generic[Item]):\n    def answer(self): return Term(self.extra) + Late.size + Late().more() + len(joined('ab'))\n", "Mine.extra = 2"],
    "members of an enum with attributes": ["from enum import Enum\nclass Planet(Enum):\n    EARTH = 5, 6\n    def __init__(self, mass, radius): self.mass, self.radius = mass, radius\nclass Counts(dict):\n    def __missing__(self, key): return 1\nEARTH, TALLIES = Planet.EARTH, Counts()", mine("EARTH.mass + EARTH.radius + TALLIES['a']")],
    "a form feed in a text": ["class Mine(Roles):\n    def answer(self):\n        return len(\'\'\'a\x0cb\x1cc\x85d\'\'\') + 4\n"],
    "functions with a variable in common": ["def account():\n    spent, never = 0, 1\n    def a_get(*, more=0): return spent + more\n    def spend(n):\n        nonlocal spent\n        spent += 1\n        return spend(n - 1) if n > 1 else spent\n    if spent: later = 1\n    def unset(): return later\n    return a_get, spend\nget_spent, spend = account()\nspend(1)", "class Mine(Roles):\n    def answer(self):\n        before = get_spent()\n        spend(3)\n        return 8 + get_spent(more=1) - before\n"],
    "functions that call each other in a function": ["def parity():\n    def even(n): return n == 0 or odd(n - 1)\n    def odd(n): return n != 0 and even(n - 1)\n    return even\neven = parity()\nclass Engine:\n    def __init__(self): self.run, self.power = lambda n: n + self.power, 5\nengine = Engine()", mine("even(4) + engine.run(5)")],
    "collections and exceptions with arguments of their own": ["from collections import OrderedDict, namedtuple\nclass Recent(OrderedDict):\n    def __init__(self, size): super().__init__(); self.size = size\nclass Stale(Exception):\n    def __init__(self, term, node): super().__init__(node); self.term = term\nclass Both(namedtuple('Both', 'x y')):\n    def total(self): return self.x + self.y\nrecent, stale, both = Recent(2), Stale(3, 'n1'), Both(1, 2)\nrecent['a'] = 1", mine("recent.size + len(recent) + stale.term + len(stale.args) + both.total() + 1")],
    "two names for what a base and a decorator use": ["SEEN_BY = [1]\nSAME_SEEN, HELD = SEEN_BY, {'at': 4}\nclass Config: size = 1\nCONFIG = Config()\ndef seeing(f):\n    SEEN_BY.append(len(SAME_SEEN))\n    return f\nclass Sees(Roles):\n    def size(self): return CONFIG.size + HELD['at']\n", "class Mine(Sees):\n    config, held = CONFIG, HELD\n    @seeing\n    def answer(self):\n        self.config.size, self.held['at'] = 3, 5\n        return self.size() + len(SAME_SEEN) + (SAME_SEEN is SEEN_BY)\n"],
    "deeper recursion": ["import sys\nsys.setrecursionlimit(5000)\ndef deep_down(n): return n and 1 + deep_down(n - 1)", mine("deep_down(2500) % 100 + 11")],
    "a shadowed name that is deleted": ["len = 5", "del len", mine("len('abc') + 8")],
}  # fmt: skip
"""Everything is in the notebook."""

MODULES: Final[dict[str, list[str]]] = {
    "a module": [module("mine_a", MODULE + mine(11)), "from mine_a import Mine"],
    "a module that is edited and reloaded": [module("mine_b", MODULE + mine(11)), "import mine_b", module("mine_b", MODULE + mine(12)), "import importlib; importlib.reload(mine_b)\nMine = mine_b.Mine"],
    "a module that is edited and not reloaded": [module("mine_c", MODULE + mine(11)), "from mine_c import Mine\nwith gs.simulate(1, protocol=Mine): pass", module("mine_c", MODULE + mine(12))],
    "a module that is edited back": [module("mine_d", MODULE + mine(11)), "import mine_d", module("mine_d", MODULE + mine(12)), "importlib.reload(mine_d)", module("mine_d", MODULE + mine(11)), "importlib.reload(mine_d)\nMine = mine_d.Mine"],
    "%autoreload": ["%load_ext autoreload\n%autoreload 2", module("mine_e", "STEP = 1\n" + MODULE + mine("10 + STEP")), "from mine_e import Mine", module("mine_e", "\nSTEP = 2\n" + MODULE + mine("20 + STEP")), "pass", "%autoreload 0"],
    "%%writefile": ["%%writefile {folder}/mine_f.py\n" + MODULE + mine(11), "from mine_f import Mine"],
    "a helper in a module that is reloaded": [module("help_a", "PRICE = 1\ndef price(): return 1\n"), "import help_a", mine("help_a.PRICE + help_a.price()"), module("help_a", "PRICE = 5\ndef price(): return 6\n"), "importlib.reload(help_a)"],
    "a constant of a module that is set": [module("help_b", "PRICE = 1\ndef price(): return PRICE\n"), "import help_b", mine("help_b.price()"), "help_b.PRICE = 7"],
    "a class and a function of a module that are changed": [module("help_d", "class Crate:\n    size = 1\n    def get(self): return self.size\ndef plus(n=1): return n\ndef double(n): return n\n"), "import help_d\nfrom help_d import Crate", mine("help_d.double(Crate().get() + help_d.plus())"), "Crate.size = 4; help_d.plus.__defaults__ = (5,); help_d.double = lambda n: 2 * n"],
    "settings in a module that are changed": [module("help_e", "from dataclasses import dataclass\n@dataclass\nclass Limits:\n    size: int = 1\n    def double(self): return 2 * self.size\nLIMITS, OTHER, NAMES, GONE = Limits(), Limits(), ['a'], 1\nSAME = NAMES\nclass Uses:\n    names = NAMES\n    limits = LIMITS\n"), "import help_e", mine("sum([help_e.LIMITS.size, help_e.OTHER.double(), help_e.ADDED.size, help_e.plus(), len(help_e.SAME), len(help_e.Uses.names), help_e.Uses.limits.size, 1000 * (help_e.SAME is help_e.NAMES), 2000 * hasattr(help_e, 'GONE')])"), "help_e.LIMITS.size = 7\nhelp_e.OTHER = help_e.Limits(20)\nhelp_e.ADDED = help_e.Limits(300)\nhelp_e.NAMES.append('b')\nhelp_e.plus = lambda: 5\ndel help_e.GONE"],
    "modules that register in one another": [module("base_h", "class Base:\n    kinds = {}\n    def __init_subclass__(cls): Base.kinds[cls.__name__] = cls\nHANDLERS, count = {}, 0\ndef on(f): HANDLERS['put'] = f\n@on\ndef _():\n    global count\n    count += 1\n    return count\n"), module("more_h", "from base_h import Base\nclass Dog(Base): legs = 4\n"), "import base_h, more_h", mine("more_h.Base.kinds['Dog'].legs + (base_h.HANDLERS['put']() == base_h.count)")],
    "names of a module that are given something else of it": [module("help_f", "import os\nif os.sep:\n    SIZE = 1\ndef fast(): return 3\ndef slow(): return 1\nchoose = slow\nTODO, UNSET = [], object()\ndef look(todo=TODO): return len(todo)\ndef get(x=UNSET): return x is UNSET\n"), "import help_f", "class Mine(Roles):\n    def answer(self):\n        help_f.TODO.append(1)\n        return help_f.SIZE + help_f.choose() + (help_f.look() > 0) + help_f.get()\n", "help_f.SIZE = 5; help_f.choose = help_f.fast"],
    "a module beside a module": [module("help_c", "PRICE = 9\n"), module("mine_g", "import help_c\nfrom help_c import PRICE\n" + MODULE + mine("PRICE + help_c.PRICE")), "from mine_g import Mine"],
    "a class made by a function of a module": [module("shop_i", MODULE + "def make(step):\n    class Mine(Roles):\n        def answer(self): return 10 + step\n    return Mine\n"), "import shop_i\nMine = shop_i.make(3)"],
    "a base of a module that notes its subclasses": [module("base_k", MODULE + "class Base(Roles):\n    names, count = [], 0\n    def __init_subclass__(cls):\n        Base.names.append(cls.__name__)\n        Base.count += 1\n"), "from base_k import Base", "class Mine(Base):\n    def answer(self): return 9 + len(self.names) + Base.count\n"],
    "imports inside a method": ["pathlib.Path('{folder}', 'pack').mkdir()", module("pack/late_j", "SIZE = 1\n"), module("pack/core_j", MODULE + "class Mine(Roles):\n    def answer(self):\n        import pack.late_j as late\n        from .late_j import SIZE\n        return late.SIZE + SIZE\n"), "from pack.core_j import Mine\nimport pack.late_j; pack.late_j.SIZE = 6"],
}  # fmt: skip
"""With modules in files."""

CELLS["a type alias"] = [
    "type Json = dict[str, Json] | int\ntype Number = int | float",
    "class Mine(Roles):\n    def answer(self, more: Json = 4) -> Number: return more + isinstance(4, Number.__value__) + 6\n",
]

WAYS: Final = CELLS | MODULES
