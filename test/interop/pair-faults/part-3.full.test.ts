import { testFaultSeries } from "../../support/standby/pair-history.ts";

testFaultSeries(3);
