import "uplot/dist/uPlot.min.css";
import "./style/base.css";
import "./style/frame.css";
import "./style/parts.css";
import "./style/views.css";
import { render } from "preact";
import { App } from "./views/App";

render(<App />, document.body);
